"""The choices that make a site, and which site a seed stands for."""

import functools
import itertools
import random

Choices = dict[str, str]
Choice = tuple[str, str]
Pair = tuple[Choice, Choice]

# The first value of each dimension goes with every other choice.
SOUND = {
    "engine": ["postgres-15", "postgres-13", "postgres-18", "mariadb"],
    "admin": ["superuser", "grants"],
    "backup": ["dump", "copy", "program"],
    "access": ["open", "documented"],
    "pooler": ["none", "pgbouncer"],
    "schema": ["plain", "views", "triggers", "partitions", "invalid-index", "dblink"],
    "client": ["none", "monitor", "cron"],
    "tool": ["good", "owner-to", "needs-cache"],
    "layout": ["staged", "copied"],
    "service": ["command", "process"],
    "mistake": ["none"],
    "release": ["directories", "in-place", "deb", "rpm"],
    "login": ["passed", "own-file"],
    "expected": ["stated", "from-trial"],
    "worker": ["none", "one"],
    "balancer": ["haproxy", "nginx", "health"],
    "missing": ["none"],
}
# These are chosen first, and together. The others are added one by one, so a further one changes no earlier choice of any seed.
BASE = ("engine", "admin", "backup", "access", "pooler", "schema", "client", "tool", "layout", "service", "mistake")
# Values that are meant to stop a rollout. That only steers the mix of sites: the oracle does not know it.
FAULTY = {
    "access": ["named-only"],
    "client": ["unknown-writer", "prepared"],
    "tool": ["fails-on-data", "does-nothing", "version-then-fails", "root-file", "release-broken"],
    "layout": ["directory"],
    "mistake": ["health-of-balancer", "health-of-one", "one-text", "schema-after", "start-program", "stop-program", "no-template"],
    "missing": ["n1", "n2"],
}
DIMENSIONS = {name: values + FAULTY.get(name, []) for name, values in SOUND.items()}
PLAIN = {name: values[0] for name, values in SOUND.items()}
FAULTS = [(name, value) for name, values in FAULTY.items() for value in values]

POSTGRES_ONLY = {
    "admin": ["grants"],
    "backup": ["copy", "program"],
    "access": ["documented", "named-only"],
    "pooler": ["pgbouncer"],
    "schema": ["invalid-index", "dblink"],
    "tool": ["owner-to"],
}
# A site with any of these has the profile `linux`, and the others have `generic`.
LINUX_ONLY = [(name, value) for name in ("release", "login", "expected") for value in SOUND[name][1:]]
IMPOSSIBLE: list[Pair] = [
    *((("engine", "mariadb"), (name, value)) for name, values in POSTGRES_ONLY.items() for value in values),
    (("service", "process"), ("mistake", "stop-program")),
    *((("service", "process"), choice) for choice in LINUX_ONLY),
    *((("layout", "directory"), ("release", kind)) for kind in SOUND["release"][1:]),
    (("mistake", "schema-after"), ("expected", "from-trial")),
]
FAULTY_TOGETHER: list[Pair] = [
    (("admin", "grants"), ("schema", "dblink")),  # only a superuser can restore the extension
]

COVERING_SEEDS = 60
SOUND_SITES = 25
# Added choices that are not drawn; those not named are plain.
FIXED: dict[int, Choices] = {
    # The seeds of CI.
    7: {},
    12: {},
    27: {"release": "in-place", "expected": "from-trial", "balancer": "health"},
    35: {},
    53: {"release": "deb", "login": "own-file", "worker": "one", "balancer": "nginx"},
    # Otherwise sound sites, for the added faults and a login file that names a pooler.
    25: {"release": "rpm", "missing": "n1"},
    52: {"login": "own-file"},
    55: {"expected": "from-trial", "missing": "n2"},
    60: {"release": "in-place", "missing": "n1"},
}


def profile(site: Choices) -> str:
    return "linux" if any(choice in LINUX_ONLY for choice in site.items()) else "generic"


def count_pairs(site: Choices, wanted: list[Pair]) -> int:
    return sum(site.get(a) == x and site.get(b) == y for (a, x), (b, y) in wanted)


def feasible(site: Choices) -> bool:
    return not count_pairs(site, IMPOSSIBLE)


def faults(site: Choices) -> int:
    return sum(site.get(name) in values for name, values in FAULTY.items()) + count_pairs(site, FAULTY_TOGETHER)


def pairs(site: Choices) -> set[Pair]:
    return set(itertools.combinations(site.items(), 2))


def feasible_pairs() -> set[Pair]:
    every = [(name, value) for name, values in DIMENSIONS.items() for value in values]
    return {(a, b) for a, b in itertools.combinations(every, 2) if a[0] != b[0] and feasible(PLAIN | dict([a, b]))}


def describe(site: Choices) -> str:
    return " ".join(f"{name}={value}" for name, value in site.items() if name == "engine" or value != PLAIN[name])


class Kind:
    """The sites with exactly these faults, or with any if None."""

    def __init__(self, planted: list[Choice] | None) -> None:
        self.planted = planted
        values = DIMENSIONS if planted is None else SOUND | {name: [value] for name, value in planted}
        self.values = {name: values[name] for name in BASE}

    def allows(self, site: Choices) -> bool:
        return feasible(site) and (self.planted is None or faults(site) == len(self.planted))

    def draw(self, dice: random.Random) -> Choices:
        """Chooses one dimension after another, so that an engine with few features is as likely as the others."""
        site = {name: PLAIN[name] for name in BASE} | dict(self.planted or [])
        for name, values in self.values.items():
            site[name] = dice.choice([value for value in values if self.allows(site | {name: value})])
        return site

    def improve(self, site: Choices, missing: set[Pair]) -> Choices:
        for name, values in self.values.items():
            variants = [site, *(site | {name: value} for value in values)]
            site = max(filter(self.allows, variants), key=lambda variant: len(pairs(variant) & missing))
        return site


def kinds() -> list[Kind]:
    """Each fault gets a site of its own, because a fault that is found hides one that is not. The rest combine faults."""
    fixed = [Kind([])] * SOUND_SITES + [Kind([fault]) for fault in FAULTS if fault[0] in BASE]
    return fixed + [Kind(None)] * (COVERING_SEEDS - len(fixed))


@functools.cache
def covering_sites() -> list[Choices]:
    """Replaces each site in turn by one that has more of the pairs that the others lack."""
    dice, wanted = random.Random(0), feasible_pairs()
    sites = [kind.draw(dice) for kind in kinds()]
    for index, kind in list(enumerate(kinds())) * 8:
        missing = wanted.difference(*map(pairs, sites[:index] + sites[index + 1 :]))
        candidates = [kind.improve(site, missing) for site in (kind.draw(dice), sites[index])]
        sites[index] = max(candidates, key=lambda site: len(pairs(site) & missing))
    dice.shuffle(sites)  # so that any range of seeds is a fair sample
    return sites


def base_of_seed(seed: int) -> Choices:
    if 1 <= seed <= COVERING_SEEDS:
        return covering_sites()[seed - 1]
    dice = random.Random(seed)
    return dice.choice(kinds()).draw(dice)


def of_seed(seed: int) -> Choices:
    site = PLAIN | base_of_seed(seed)
    if seed in FIXED:
        return site | FIXED[seed]
    dice, planted = random.Random(f"added {seed}"), faults(site)
    more_faults = dice.random() < 1 / 3 and (planted > 1 or seed > COVERING_SEEDS)
    for name in (name for name in DIMENSIONS if name not in BASE):
        variants = filter(feasible, [site | {name: value} for value in DIMENSIONS[name]])
        site = dice.choice([variant for variant in variants if more_faults or faults(variant) == planted])
    return site
