"""What the runner must know about a product."""

from abc import ABC, abstractmethod
from pathlib import Path
from typing import Any

from existing.hosts import Host
from existing.site import Site, Users

from .faults import UNIT_EXITS, Fault


class Product(ABC):
    # As `lockkeeper upgrade --to` takes them. UNIT is what `discover --unit` gets.
    OLD: str
    NEW: str
    UNIT: str
    # SQL whose result differs between the two versions.
    SCHEMA: str
    # SQL that makes the migration fail and leaves the old release working, and SQL that undoes it. Both run as the superuser.
    OBSTACLE: tuple[str, str]
    # The table that `rows` reads.
    WRITES: str
    # Whether a rollback must keep all of the client's writes, whatever its preview says.
    KEEPS_ALL = False
    # A page that needs no login. It is requested together with each write.
    PAGE = ""
    # How it shows that a release has exited.
    ON_EXIT = UNIT_EXITS
    # What course.py takes it through.
    PHASES = ["failed migration", "release exits", "pages fail", "upgrade", "rollback", "upgrade again"]
    # With this it goes through the phases of unattended.py too: a table that its migration writes.
    MIGRATED = ""
    # Whether Lockkeeper has a product file for it. Without one, discover must ask for all that it cannot observe.
    RECOGNISED = True

    # Set by `install`: the hosts that run the product, and the one to which users connect.
    members: list[Host]
    balancer: Host

    def __init__(self, site: Site, name: str) -> None:
        self.site, self.name = site, name
        # What `download` has filled: on this machine, and read-only on the hosts.
        self.cached, self.downloads = site.cache / "downloads" / name, f"/mnt/downloads/{name}"

    @classmethod
    @abstractmethod
    def download(cls, directory: Path) -> None:
        """Fills an empty directory with all that the hosts need, since they have no network."""

    @abstractmethod
    def install(self) -> None:
        """Boots the hosts, starts the old version, and puts the new one where an administrator would download it."""

    @abstractmethod
    def users(self) -> Users:
        """Its `send` writes through the balancer. That is called every PAUSE seconds, while earlier calls may still be waiting.

        A `Reviser` edits and deletes too."""

    @abstractmethod
    def rows(self) -> list[str]:
        """The names of the client's writes that the database has."""

    def files(self) -> list[str] | None:
        """The names of the client's writes whose file is intact; None if they have no files."""
        return None

    @abstractmethod
    def running(self, member: Host) -> str:
        """The version of the running process, spelled as OLD and NEW. It is asked again while it raises AssertionError."""

    @abstractmethod
    def truth(self) -> dict[str, Any]:
        """The right value for each key that discover may mark as observed: see truth.py."""

    def discover_arguments(self) -> str:
        return " ".join([*(host.name for host in self.site.hosts), "--unit", self.UNIT])

    def answers(self) -> dict[str, Any]:
        """By key, for questions that `truth` does not answer. Only those that discover asks are typed and counted."""
        return {}

    def preparation(self) -> list[str]:
        """Commands that do what discover's notes ask for. They are typed before setup, and counted."""
        return []

    def obstruct(self) -> None:
        self.site.sql(self.OBSTACLE[0])

    def clear(self) -> None:
        self.site.sql(self.OBSTACLE[1])

    def build_faulty(self, fault: Fault, version: str) -> bool:
        """Puts NEW with this fault where the hosts find the release `version`. False if the product has no way to."""
        return False

    def verify(self, version: str) -> None:  # noqa: B027
        """Further assertions after each phase, which should have ended on `version`."""
