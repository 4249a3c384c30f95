"""Compares what discover wrote with what the site is.

A truth maps keys of the cluster file to a value, to `OneOf` several, or to a function that says whether a value is right.
"""

import tomllib
from fnmatch import fnmatch
from typing import Any

from existing.hosts import Host
from existing.site import Site

# Without product files these must be observed, as far as the truth has them.
ESSENTIAL = ["databases.*.engine", "databases.*.instances", "databases.*.name", "parameters.service.units", "balancers.*.kind", "balancers.*.servers"]


class OneOf:
    """Equally right values. The first is the answer to a question."""

    def __init__(self, *values: Any) -> None:
        self.values = values

    def __call__(self, value: Any) -> bool:
        return value in self.values

    def __repr__(self) -> str:
        return " or ".join(map(repr, self.values))


class AnyOrder(OneOf):
    """A list whose order means nothing."""

    def __call__(self, value: Any) -> bool:
        return sorted(value, key=repr) == sorted(self.values[0], key=repr)


def parsed(value: dict[str, Any]) -> Any:
    return tomllib.loads(f"value = {value['value']}")["value"]


def agrees(right: Any, value: Any) -> bool:
    return bool(right(value) if callable(right) else right == value)


def of_hosts(site: Site, members: list[Host]) -> dict[str, Any]:
    """What holds on every site."""
    addresses = {f"{'members' if host in members else 'witnesses'}.{host.name}.address": f"{host.address}:7440" for host in site.hosts}
    return {"profile": "linux", **addresses}


def of_accounts(member: Host, unit: str) -> dict[str, Any]:
    """By the processes that run in the unit."""
    own = member.run(f"ps -e -o unit:80=,user:32= | awk '$1 == \"{unit.removesuffix('.service')}.service\" {{print $2}}'").split()
    return {"accounts.service": OneOf(*sorted(set(own) - {"root"})), "accounts.migration": OneOf(*set(own) & {"root"})}


def of_database(site: Site, members: list[Host]) -> dict[str, Any]:
    """For the database that `Site.postgres` or `Site.mariadb` made."""
    port, superusers = {"postgres": (5432, ["postgres"]), "mariadb": (3306, ["root", "mysql"])}[site.engine]
    values = {
        "engine": site.engine,
        "instances": [f"{site.server.address}:{port}"],
        "name": site.database,
        "owner": site.database,
        "infrastructure": AnyOrder([{"login": login} for login in superusers]),
        "executors": AnyOrder(list({host.name for host in [*members, site.server]})),
    }
    addresses = {f"{host.address}/32" for host in [*members, site.server]}
    return {f"databases.main.{key}": value for key, value in values.items()} | {
        "parameters.schema.query": lambda query: len(site.sql(query)) == 1,
        # These are in hosts.toml.
        "database.host": site.server.name,
        "database.port": port,
        "database.engine": OneOf("mariadb", "mysql") if site.engine == "mariadb" else site.engine,
        "database.rules": lambda rules: {rule.split()[3] for rule in rules} == addresses,
    }


def of_nginx(host: Host, members: list[Host], port: int = 5000, upstream: str = "app") -> dict[str, Any]:
    servers = {member.name: f"{member.address}:{port}" for member in members}
    values = {"kind": "nginx", "upstream": upstream, "servers": servers, "executors": [host.name]}
    return {f"balancers.front.{key}": value for key, value in values.items()}


def of_haproxy(host: Host, members: list[Host], backend: str = "app") -> dict[str, Any]:
    """With Debian's socket, and servers that are named after the members."""
    servers = {member.name: member.name for member in members}
    values = {"kind": "haproxy", "backend": backend, "socket": "unix:/run/haproxy/admin.sock", "servers": servers, "executors": [host.name]}
    return {f"balancers.front.{key}": value for key, value in values.items()}


def of_virtualenv(path: str, distribution: str) -> dict[str, Any]:
    """For a product that is upgraded by pip in the virtualenv at `path`."""

    def names_it(command: list[str]) -> bool:
        return command[0].startswith(f"{path}/bin/") and distribution.replace("-", "_") in " ".join(command).replace("-", "_")

    values = {"release.kind": "in-place", "release.path": path, "release.install": names_it, "version.command": names_it}
    return {f"parameters.{key}": value for key, value in values.items()}


def faults(values: list[dict[str, Any]], truth: dict[str, Any]) -> list[str]:
    """An observed value about which the truth is silent is a fault too, so that none goes unchecked."""
    observed = {value["key"]: value for value in values if value["basis"] == "observed"}
    found = [f"{key} was not observed" for key in truth if key not in observed and any(fnmatch(key, pattern) for pattern in ESSENTIAL)]
    for key, value in observed.items():
        claim = f"{key} = {value['value']} ({value['source']})"
        if key not in truth:
            found.append(f"{claim}, but the truth has no such key")
        elif not agrees(truth[key], parsed(value)):
            found.append(f"{claim}, but it is {truth[key]!r}")
    return found
