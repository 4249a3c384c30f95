"""The judge's own test: a good night written by hand is judged good, and every planted fault is caught by the check that is meant
for it. Traffic is judged as kinto.py does, whose own test has its faults. Run with `keycloak.py --self-test`."""
import copy
import json
import pathlib
import tempfile
from collections.abc import Callable
from typing import Any

import keycloak
import kinto
import kinto_self_test

DATABASE_NAME, ADDRESS = 2, 4
VERSIONS = ["26.4.0", "26.7.3"]


class Night(kinto_self_test.Run):
    """The same night with accounts for records, and change sets in the migration."""

    def __init__(self) -> None:
        super().__init__()
        accounts = {row["row"]["id"]: self.account(row["row"]["id"]) for row in self.after}
        self.after = [account for account, _ in accounts.values()]
        self.before = [copy.deepcopy(accounts[row["row"]["id"]][0]) for row in self.before]
        self.before.append(self.change_set("26.4.0"))
        self.after += [self.change_set(version) for version in VERSIONS]
        for line in self.client:
            if line.get("hash"):
                line["hash"] = accounts[line["record"]][1]
            if line.get("version"):
                line["version"] = VERSIONS[line["version"] != "20.6.1"]
        self.statement("6920.1", "lk_main_1_7", 26.0, "insert into USER_ENTITY (ID) values ('a')")
        self.served = dict.fromkeys(self.served, VERSIONS[1])
        self.facts = {"version": VERSIONS[1], "owners": ["keycloak"], "minted": [], "nodes": ["n1-1", "n2-2", "n3-3"]}

    @staticmethod
    def account(name: str) -> tuple[dict[str, Any], str]:
        data = {"username": name, "email": f"{name}@people.test", "firstName": "A", "lastName": "B"}
        row = {"username": name, "email": data["email"], "first_name": "A", "last_name": "B"}
        return {"table": "user_entity", "key": name, "row": row}, kinto.payload(data)

    @staticmethod
    def change_set(name: str) -> dict[str, Any]:
        return {"table": "databasechangelog", "key": name, "row": {"id": name}}

    def migrate(self, session: str, login: str, at: float, versions: tuple[int, ...] = (1, 2, 3)) -> None:
        for step in versions:
            self.statement(session, "lk_main_1_7", at + step, "ALTER TABLE public.realm ADD x INT")
            self.statement(session, "lk_main_1_7", at + step, f"INSERT INTO public.databasechangelog (ID) VALUES ('{step}')")

    def write(self, directory: str) -> None:
        for _, row in self.log:
            row[DATABASE_NAME] = "keycloak"
        super().write(directory)
        (pathlib.Path(directory) / "facts.json").write_text(json.dumps(self.facts))


def second_address(night: Night) -> None:
    night.migrate("6920.2", "", 13.2)
    night.log[-1][1][ADDRESS] = "10.77.0.13:5000"


def owner_migrates(night: Night) -> None:
    for _, row in night.log:
        row[1] = row[1].replace("lk_main_1_7", "keycloak")


def stranger_changes_structure(night: Night) -> None:
    night.statement("6920.9", "keycloak", 25.0, "CREATE UNIQUE INDEX y ON public.realm (x)")


def writer_beside_it(night: Night) -> None:
    night.statement("6920.9", "keycloak", 15.0, "UPDATE user_entity SET email = ''")


def second_start(night: Night) -> None:
    night.log = [entry for entry in night.log if "USER_ENTITY" not in str(entry)]


def no_room(night: Night) -> None:
    night.entry("6920.1", "lk_main_1_7", 15.0, "ERROR", "could not extend file: No space left on device")


def lost_account(night: Night) -> None:
    night.after = [row for row in night.after if row["key"] != night.before[0]["key"]]


def changed_account(night: Night) -> None:
    night.after[0]["row"]["email"] = "x"


def no_change_set(night: Night) -> None:
    night.after.pop()


def fact(**facts: object) -> Callable[[Night], None]:
    return lambda night: night.facts.update(facts)


PLANTS = [
    ("a migration from two addresses", second_address, {"one_migration"}),
    ("a migration by the application's own login", owner_migrates, {"one_migration"}),
    ("somebody else changes the structure later", stranger_changes_structure, {"one_writer"}),
    ("somebody else writes during the migration", writer_beside_it, {"one_writer", "door_shut"}),
    ("a first start that served nobody", second_start, {"first_start_served"}),
    ("a migration without room", no_room, {"migration_clean"}),
    ("a lost account", lost_account, {"rows_kept", "acknowledged_kept"}),
    ("a changed account", changed_account, {"rows_kept", "acknowledged_kept"}),
    ("nothing was migrated", no_change_set, {"change_sets_after"}),
    ("the old version in the database", fact(version=VERSIONS[0]), {"version_after"}),
    ("a table of the upgrade's login", fact(owners=["keycloak", "lk_main_1_7"]), {"owner_kept"}),
    ("a login that stayed", fact(minted=["lk_main_1_7"]), {"logins_gone"}),
    ("a node that works alone", fact(nodes=["n1-1", "n2-2"]), {"one_cluster"}),
]


def violated(night: Night) -> set[str]:
    with tempfile.TemporaryDirectory() as directory:
        night.write(directory)
        checks = keycloak.judge(pathlib.Path(directory), kinto_self_test.SINCE, VERSIONS, restored=False)
        return {check.name for check in checks if not check.ok}


def main() -> int:
    good, caught = violated(Night()), 0
    for what, plant, wanted in PLANTS:
        night = Night()
        plant(night)
        found = violated(night)
        caught += wanted <= found
        print(f"{'ok  ' if wanted <= found else 'MISS'}  {what}: {', '.join(sorted(found)) or 'nothing'}; wanted {', '.join(sorted(wanted))}")
    print(f"planted {len(PLANTS)}, caught {caught}; good night judged {'good' if not good else f'bad: {sorted(good)}'}")
    return 0 if caught == len(PLANTS) and not good else 1
