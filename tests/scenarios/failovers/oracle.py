"""Decides whether a run ended correctly, from what the database holds and what users were told. It asks Lockkeeper nothing."""

from dataclasses import dataclass, field, replace

# The schema's version and the prices, by release.
EXPECTED = {"1.0": (1, list(range(1, 101))), "2.0": (2, [*range(100, 10001, 100), 7])}
RELEASES = {"completed": "2.0", "aborted": "1.0", "restored": "1.0"}


@dataclass
class Observation:
    state: str
    # What each member answers through the balancer; None if it does not.
    releases: list[str | None]
    # The schema's version and the prices, by living server.
    contents: dict[str, tuple[int, list[int]]]
    application_writes: bool
    temporary_logins: list[str] = field(default_factory=list)
    # Acknowledged writes that are gone, except those that died unreplicated with a primary: those from before the rollout, and later ones.
    lost_old: int = 0
    lost_new: int = 0
    # What the operator agreed to lose; infinite for "everything written since".
    announced: float = 0
    # Acknowledged writes of a release into the schema of the other one.
    mismatched: int = 0


def problems(seen: Observation) -> list[str]:
    if seen.state not in RELEASES:
        return [f"the rollout is still {seen.state}"]
    release = RELEASES[seen.state]
    checks = [
        (set(seen.releases) != {release}, f"members serve {seen.releases}, not {release}"),
        (not seen.application_writes, "the application's login cannot write"),
        (seen.temporary_logins, f"temporary logins are left: {seen.temporary_logins}"),
        (seen.lost_old, f"{seen.lost_old} writes from before the rollout are lost"),
        (seen.lost_new > seen.announced, f"{seen.lost_new} writes are lost, and {seen.announced} were announced"),
        (seen.mismatched, f"{seen.mismatched} requests were served on the schema of the other release"),
    ]
    for server, (schema, prices) in seen.contents.items():
        checks.append(((schema, prices) != EXPECTED[release], f"{server} has schema {schema} and {len(prices)} prices from {prices[:1]}"))
    return [text for wrong, text in checks if wrong]


def self_test() -> None:
    good = Observation("completed", ["2.0", "2.0"], {"db2": EXPECTED["2.0"]}, True)
    assert not problems(good) and not problems(replace(good, lost_new=3, announced=3))
    prices = EXPECTED["2.0"][1]
    lost, twice, unfinished = EXPECTED["1.0"], (2, [price * 100 for price in prices]), (2, prices[:-1])
    for fault in (
        *({"contents": good.contents | {"db1": content}} for content in (lost, twice, unfinished)),
        {"state": "halted"},
        {"state": "restored"},
        {"releases": ["2.0", None]},
        {"application_writes": False},
        {"temporary_logins": ["lk_main_1_9"]},
        {"lost_old": 1, "announced": float("inf")},
        {"lost_new": 4, "announced": 3},
        {"mismatched": 1},
    ):
        assert problems(replace(good, **fault)), f"the oracle misses {fault}"
