"""Good upgrades of Miniflux behind HAProxy, which starts slowly, under uneven traffic of which 2 % fail. None may be rolled back or halted."""

import http.client
import itertools
import json
from collections import Counter
from collections.abc import Iterator
from random import Random

from existing.site import Site

from . import traffic
from .course import Course
from .miniflux import Miniflux
from .traffic import Kind, Traffic

ERRORS = 0.02
# Miniflux answers 500 when the database refuses a row.
REFUSAL = "alter table categories add check (title not like 'refused%')"
# How often a spell comes, its shortest and longest time in seconds, its requests a second, and the crawler's share of them.
SPELLS = {"quiet": (3, 2, 10, 0.3, 0), "usual": (4, 2, 8, 5, 0.03), "burst": (2, 1, 3, 40, 0.03), "crawler": (1, 1, 5, 15, 0.7)}
# The share of writes among the good requests, for one upgrade after another.
WRITES = [0.5, 0.05, 0.02, 0.005]
SLOW_START = "[Service]\nExecStartPre=/bin/sleep 8\n"


class Uneven(Course):
    def __init__(self, site: Site, seed: int, upgrades: int) -> None:
        product = Miniflux(site, "miniflux")
        product.BALANCER = "haproxy"
        super().__init__(product)
        self.seed, self.upgrades = seed, upgrades

    def schedule(self, random: Random, writes: float) -> Iterator[tuple[float, Kind]]:
        def refused(connection: http.client.HTTPConnection, name: str) -> str:
            return self.users.send(connection, f"refused {name}")

        error, missing = Kind(refused, "500"), traffic.page("/icon/missing.png", "404")
        write, read = traffic.write(self.users), traffic.page(self.product.PAGE)
        while True:
            _, shortest, longest, rate, crawled = random.choices(list(SPELLS.values()), [spell[0] for spell in SPELLS.values()])[0]
            left = random.uniform(shortest, longest)
            while left > 0:
                gap = random.expovariate(rate)
                left -= gap
                good = write if random.random() < writes else read
                yield gap, error if random.random() < ERRORS else missing if random.random() < crawled else good

    def roll_out(self, _names: list[str]) -> None:
        product, verdicts, statuses, counted = self.product, Counter[str](), Counter[str](), Counter[str]()
        self.site.sql(REFUSAL)
        for member in product.members:
            member.write(f"/etc/systemd/system/{product.UNIT}.service.d/slow.conf", SLOW_START)
            member.run("systemctl daemon-reload")
        for number, writes in zip(range(1, self.upgrades + 1), itertools.cycle(WRITES)):
            with Traffic(product.balancer.address, self.schedule(Random(f"{self.seed}/{number}"), writes)) as sent:
                # In a quiet spell the outage may hold no request, which `upgrade` demands.
                _, rollout = self.upgrade_to(product.NEW, "completed")
                assert not rollout["halts"], rollout["halts"]
                responses = json.loads(self.site.type("lockkeeper status --json"))["rollout"]["responses"]
                self.serves(product.NEW)
            print(f"upgrade {number}: {len(sent.requests)} requests; {responses}")
            assert responses["error_rate"] != "risen" and responses["before"]["total"] > 0, responses
            self.judge(sent)
            verdicts[responses["error_rate"]] += 1
            statuses.update(request.status for request in sent.requests)
            counted.update({key: responses["after"][key] for key in ["total", "errors", "refused"]})
            if number < self.upgrades:
                self.rollback()
                self.count()
        print(f"seed {self.seed}: {self.upgrades} upgrades completed; verdicts {dict(verdicts)}; statuses {dict(statuses)}; analysed {dict(counted)}")
        # Otherwise the upgrades have passed only because nobody was looking. A quiet spell may leave too few responses for a verdict.
        assert verdicts["unknown"] <= self.upgrades / 2 and counted["errors"] and counted["refused"], (verdicts, counted)
        assert ERRORS / 2 < statuses["500"] / statuses.total() < ERRORS * 2, statuses
