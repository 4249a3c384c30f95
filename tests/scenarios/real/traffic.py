"""Requests on a schedule. None waits for another, and none is repeated."""

import contextlib
import http.client
import itertools
import json
import threading
import time
import uuid
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from typing import Any

from existing.site import Users
from testkit import eventually

# Above the longest wait that a plan can state. `failures` applies the plan's own figure.
TIMEOUT = 450
EDITED = "revised"


class Reviser(Users, ABC):
    """Also edits, deletes and reads its writes through the product. These raise if the product refuses."""

    # Sent by `api`.
    headers: dict[str, str] = {}

    @abstractmethod
    def edit(self, name: str) -> None:
        """Adds the word EDITED to the write."""

    @abstractmethod
    def delete(self, name: str) -> None: ...

    @abstractmethod
    def read(self) -> dict[str, Any]:
        """By name, what the product shows of each write."""

    def connect(self) -> contextlib.closing[http.client.HTTPConnection]:
        return contextlib.closing(http.client.HTTPConnection(self.address, timeout=TIMEOUT))

    def api(self, method: str, path: str, body: Any = None) -> Any:
        """Sends and returns JSON."""
        with self.connect() as connection:
            headers = self.headers if body is None else self.headers | {"Content-Type": "application/json"}
            connection.request(method, path, None if body is None else json.dumps(body), headers)
            answer = connection.getresponse()
            text = answer.read()
        assert answer.status < 300, f"{method} {path}: {answer.status} {text[:300]!r}"
        return json.loads(text) if text.startswith((b"{", b"[")) else None


@dataclass(frozen=True)
class Kind:
    """`send` gets a connection and a new name, and returns the status."""

    send: Callable[[http.client.HTTPConnection, str], str]
    expected: str
    writes: bool = False


@dataclass(frozen=True)
class Request:
    kind: Kind
    name: str
    sent: float
    answered: float
    status: str

    @property
    def wait(self) -> float:
        return self.answered - self.sent


# Seconds since the previous request, and what to send then.
Schedule = Iterable[tuple[float, Kind]]


def write(users: Users) -> Kind:
    return Kind(users.send, users.STORED, writes=True)


def page(path: str, expected: str = "200") -> Kind:
    def get(connection: http.client.HTTPConnection, _: str) -> str:
        connection.request("GET", path)
        answer = connection.getresponse()
        answer.read()
        return str(answer.status)

    return Kind(get, expected)


def steady(interval: float, kinds: list[Kind]) -> Iterator[tuple[float, Kind]]:
    """One of each kind at the same moment, again and again."""
    return itertools.cycle(zip([interval] + [0.0] * (len(kinds) - 1), kinds, strict=True))


class Traffic:
    """Sends while it is entered, each request on a new connection. Leaving it waits for those that are open."""

    def __init__(self, address: str, schedule: Schedule) -> None:
        self.address, self.schedule, self.over = address, schedule, threading.Event()
        self.requests: list[Request] = []
        self.thread = threading.Thread(target=self.follow_schedule)

    def __enter__(self) -> "Traffic":
        self.thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.over.set()
        self.thread.join()

    def follow_schedule(self) -> None:
        due, senders = time.monotonic(), []
        for gap, kind in self.schedule:
            due += gap
            if self.over.wait(due - time.monotonic()):
                break
            senders.append(threading.Thread(target=self.send, args=[kind]))
            senders[-1].start()
        for sender in senders:
            sender.join()

    def send(self, kind: Kind) -> None:
        name, sent = uuid.uuid4().hex, time.time()
        with contextlib.closing(http.client.HTTPConnection(self.address, timeout=TIMEOUT)) as connection:
            try:
                status = kind.send(connection, name)
            # An answer that the product's client cannot read is a failed request too.
            except Exception as error:
                status = repr(error)
        self.requests.append(Request(kind, name, sent, time.time(), status))

    def acknowledged(self) -> list[Request]:
        return [request for request in self.requests.copy() if request.kind.writes and request.status == request.kind.expected]

    def wait_for_writes(self, count: int = 3) -> None:
        """Returns once the site has acknowledged so many writes that were sent after this call."""
        since = time.time()

        def enough() -> None:
            assert sum(request.sent > since for request in self.acknowledged()) >= count, f"writes fail: {self.failures()[-10:]}"

        eventually(enough)

    def failures(self, patience: float = TIMEOUT) -> list[str]:
        """Wrong answers, and those that came after a client with this patience would have left."""
        failed = [request for request in self.requests.copy() if request.status != request.kind.expected or request.wait > patience]
        return [f"{time.strftime('%T', time.localtime(request.sent))} {request.status} after {request.wait:.1f} s" for request in failed]

    def longest_wait(self) -> float:
        return max(request.wait for request in self.requests)
