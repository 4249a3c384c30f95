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
}
# Values that are meant to stop a rollout. That only steers the mix of sites: the oracle does not know it.
FAULTY = {
    "access": ["named-only"],
    "client": ["unknown-writer", "prepared"],
    "tool": ["fails-on-data", "does-nothing", "version-then-fails", "root-file", "release-broken"],
    "layout": ["directory"],
    "mistake": ["health-of-balancer", "health-of-one", "one-text", "schema-after", "start-program", "stop-program", "no-template"],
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
IMPOSSIBLE: list[Pair] = [
    *((("engine", "mariadb"), (name, value)) for name, values in POSTGRES_ONLY.items() for value in values),
    (("service", "process"), ("mistake", "stop-program")),
]
# Only a superuser can restore the extension.
FAULTY_TOGETHER: list[Pair] = [(("admin", "grants"), ("schema", "dblink"))]

COVERING_SEEDS = 60
SOUND_SITES = 25


def count_pairs(site: Choices, wanted: list[Pair]) -> int:
    return sum(site[a] == x and site[b] == y for (a, x), (b, y) in wanted)


def feasible(site: Choices) -> bool:
    return not count_pairs(site, IMPOSSIBLE)


def faults(site: Choices) -> int:
    return sum(site[name] in values for name, values in FAULTY.items()) + count_pairs(site, FAULTY_TOGETHER)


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
        self.values = DIMENSIONS if planted is None else SOUND | {name: [value] for name, value in planted}

    def allows(self, site: Choices) -> bool:
        return feasible(site) and (self.planted is None or faults(site) == len(self.planted))

    def draw(self, dice: random.Random) -> Choices:
        """Chooses one dimension after another, so that an engine with few features is as likely as the others."""
        site = PLAIN | dict(self.planted or [])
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
    fixed = [Kind([])] * SOUND_SITES + [Kind([fault]) for fault in FAULTS]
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


def of_seed(seed: int) -> Choices:
    if 1 <= seed <= COVERING_SEEDS:
        return covering_sites()[seed - 1]
    dice = random.Random(seed)
    return dice.choice(kinds()).draw(dice)
