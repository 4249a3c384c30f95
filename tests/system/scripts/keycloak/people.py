#!/usr/bin/env python3
"""People who use Keycloak through the balancer all the time: the open loop of ../load.py with this product's requests. They
read a realm, log in and make accounts; an administrator asks which version serves. Makes what it needs first, if it is not there.

    people.py --url http://10.77.0.10 --out client.jsonl [--rate 8]
"""
import http.client
import json
import pathlib
import sys
import urllib.parse
import uuid
from typing import Any

sys.dont_write_bytecode = True  # nothing is left beside the sources
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent))
import load  # noqa: E402  its directory has to be known first

# A Keycloak that has just started compiles while it answers. On a busy machine its first answers take seconds, so there are only
# a few people, and who waits for an answer asks nothing else.
load.REQUEST_SECONDS = load.PATIENCE = 100.0
load.HANDS = load.BACKLOG = 4

ADMINISTRATOR = {"username": "admin", "password": "admin-of-the-bed", "client_id": "admin-cli"}
LOGIN, ACCOUNTS = "/realms/master/protocol/openid-connect/token", "/admin/realms/master/users"
MEMBERS = 5
TRIES = 10
# Hashing a password as the product does by itself costs more than all the rest.
POLICY = "hashAlgorithm(pbkdf2-sha256) and hashIterations(10)"


def form(fields: dict[str, str]) -> bytes:
    return urllib.parse.urlencode({"grant_type": "password", **fields}).encode()


class Person(load.User):
    token: str | None = None

    def headers(self, body: bytes | None) -> dict[str, str]:
        if body is not None and body.startswith(b"grant_type="):
            return {"Content-Type": "application/x-www-form-urlencoded"}
        own = {"Authorization": f"Bearer {Person.token}"} if Person.token else {}
        return {**own, **({} if body is None else {"Content-Type": "application/json"})}


class People(load.Load):
    kinds, person = {"realm": 5, "login": 2, "account": 3, "version": 1}, Person

    def prepare(self) -> None:
        person = Person("keep-plain", self.address)

        def must(method: str, path: str, body: bytes | dict[str, Any]) -> bytes:
            """The very first requests compile half of the product. What was done already answers 409."""
            body = body if isinstance(body, bytes) else json.dumps(body).encode()
            for _ in range(TRIES):
                try:
                    status, _, content = person.ask(method, path, f"{self.run}-setup", body)
                except (OSError, http.client.HTTPException) as error:
                    status, content = type(error).__name__, str(error)
                if status in (200, 201, 204, 409):
                    return content
            raise SystemExit(f"people: {method} {path} answered {status}: {content[:200]!r}")

        def administrator() -> None:
            Person.token = json.loads(must("POST", LOGIN, form(ADMINISTRATOR)))["access_token"]

        administrator()
        # One login of the administrator lasts as long as the load.
        must("PUT", "/admin/realms/master", {"accessTokenLifespan": 7200, "ssoSessionIdleTimeout": 7200, "passwordPolicy": POLICY})
        administrator()
        for number in range(MEMBERS):
            secret = {"type": "password", "value": f"secret{number}", "temporary": False}
            account = {**self.account(f"member{number}"), "enabled": True, "emailVerified": True, "credentials": [secret]}
            must("POST", ACCOUNTS, account)
        person.close()

    @staticmethod
    def account(name: str) -> dict[str, str]:
        return {"username": name, "email": f"{name}@people.test", "firstName": "Zo\u00eb", "lastName": uuid.uuid4().hex}

    def compose(self, number: int, kind: str) -> tuple[str, str, str, bytes | None, str | None, dict[str, str] | None]:
        if kind == "login":
            member = number % MEMBERS
            body = form({"username": f"member{member}", "password": f"secret{member}", "client_id": "admin-cli"})
            return kind, "POST", LOGIN, body, None, None
        if kind == "account":
            data = self.account(f"{self.run}-{number}")
            body = json.dumps({**data, "enabled": True}).encode()
            return kind, "POST", ACCOUNTS, body, data["username"], data
        return kind, "GET", "/admin/serverinfo" if kind == "version" else "/realms/master", None, None, None

    def judge(self, line: dict[str, Any], kind: str, status: int, content: bytes, path: str, record: str | None,
              data: dict[str, str] | None) -> None:
        line["ok"] = status in (200, 201)
        if not line["ok"]:
            line["error"] = f"status {status}: {content[:200]!r}"
        elif kind == "account":
            line.update(record=record, hash=load.payload_hash(data))
        elif kind == "version":
            line["version"] = json.loads(content)["systemInfo"]["version"]
        elif kind == "login" and not json.loads(content).get("access_token"):
            line.update(ok=False, error="a login without a token")


if __name__ == "__main__":
    sys.exit(load.main(People))
