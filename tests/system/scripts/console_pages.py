#!/usr/bin/env python3
"""The console's page and the report in Chromium, without a cluster.

    console_pages.py FIXTURES SHOTS

FIXTURES is written by the core's test `browser`: scenes of played rollouts, and a dialog. Stand-ins for agents serve them
with the real page, script and styles. Pictures are left in the directory SHOTS."""

import json
import re
import shutil
import sys
import threading
import time
import traceback
from collections.abc import Callable
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from console import DESK, PATIENCE, PHONE, QUIET
from playwright.sync_api import Browser, Locator, Page, expect, sync_playwright

FIXTURES, SHOTS = json.loads(Path(sys.argv[1]).read_text()), Path(sys.argv[2])
SCENES = FIXTURES["scenes"]
COORDINATOR = Path(__file__).resolve().parents[3] / "coordinator"
FILES = {
    "/": ("text/html", ["src/console/page.html"]),
    "/console.js": ("text/javascript", ["src/console/console.js"]),
    "/console.css": ("text/css", ["src/console/console.css", "pages/src/looks.css"]),
}
OUTPUT = "ERROR: duplicate key (alice@example.com)"
# Longer than the page waits for a silent agent.
LONG_CHECK_S = 10
FAULTS: list[str] = []


class Agent(ThreadingHTTPServer):
    """Shows one scene, and records what it is asked to do."""

    def __init__(self, scene: str) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.origin = f"http://127.0.0.1:{self.server_port}"
        self.scene, self.others, self.asked = SCENES[scene], [], []
        self.hangs = self.revoked = self.says_so = False
        # What becomes of the next requests: "hang", "fail" or "slow". Later ones are done at once.
        self.fates: list[str] = []
        threading.Thread(target=self.serve_forever, daemon=True).start()


class Handler(BaseHTTPRequestHandler):
    server: Agent

    def handle(self) -> None:
        with suppress(ConnectionError):
            super().handle()

    def log_message(self, *_: object) -> None:
        pass

    def begin(self, kind: str = "application/json", status: int = 200) -> None:
        self.send_response(status)
        self.send_header("content-type", f"{kind}; charset=utf-8")
        self.send_header("access-control-allow-origin", "*")
        self.send_header("access-control-allow-headers", "authorization, content-type")
        self.end_headers()

    def say(self, value: dict) -> None:
        self.wfile.write(json.dumps(value).encode() + b"\n")

    def do_OPTIONS(self) -> None:
        self.begin()

    def do_GET(self) -> None:
        if self.path == "/watch":
            return self.watch()
        kind, files = FILES[self.path.split("?")[0]]
        self.begin(kind)
        self.wfile.write(b"".join((COORDINATOR / file).read_bytes() for file in files))

    def watch(self) -> None:
        agent = self.server
        if agent.revoked:
            # An agent that has said so is not reached again.
            return None if agent.says_so else self.begin(status=401)
        self.begin("application/x-ndjson")
        self.say({"me": "n1", "origin": agent.origin, "others": agent.others, "name": "ola", "role": "operator"})
        sections = agent.scene["sections"]
        while not agent.revoked:
            if not agent.hangs:
                self.say(agent.scene["stamp"] | {"sections": sections})
                sections = {}
            time.sleep(0.2)
        if agent.says_so:
            self.say({"withdrawn": True, "applied": agent.scene["stamp"]["applied"] + 1})

    def do_POST(self) -> None:
        agent, request = self.server, json.loads(self.rfile.read(int(self.headers["content-length"])))
        fate = None
        if self.path == "/ask":
            agent.asked.append(request)
            fate = agent.fates.pop(0) if agent.fates else None
        if fate == "hang":
            threading.Event().wait()
        if fate == "fail":
            return self.begin("text/html", 502)
        self.begin()
        for _ in range(LONG_CHECK_S if fate == "slow" else 0):
            self.wfile.write(b"\n")
            time.sleep(1)
        log = {"attempt": 1, "open": False, "output": {"text": OUTPUT}}
        self.say({"done": {"/ask": "", "/dialog": FIXTURES["pause"], "/log": log}[self.path]})


def visit(browser: Browser, agent: Agent | str, **options: Any) -> Page:
    agent = Agent(agent) if isinstance(agent, str) else agent
    page = browser.new_page(**options) if options else browser.contexts[0].new_page()
    page.on("pageerror", lambda error: FAULTS.append(str(error)))
    page.goto(agent.origin + "/?pass=test")
    expect(page.locator("#source")).to_have_attribute("data-state", "live")
    return page


def report(browser: Browser, scene: str) -> Page:
    page = browser.contexts[0].new_page()
    page.set_content(SCENES[scene]["report"])
    return page


def names(part: Locator, who: str, scene: str) -> None:
    """The part names this person and the scene's moment, and not who started the rollout."""
    expect(part).to_contain_text(who)
    expect(part).not_to_contain_text("by ola")
    expect(part.locator("time")).to_have_attribute("data-at", str(SCENES[scene]["facts"]["at"]))


def fact(page: Page, name: str) -> Locator:
    return page.locator(".facts div", has=page.get_by_text(name, exact=True)).locator("dd")


def open_pause(page: Page, reason: str = "for a moment") -> Locator:
    page.get_by_role("button", name="Pause …").click()
    page.get_by_role("textbox").fill(reason)
    return page.get_by_role("dialog").get_by_role("button", name="Pause")


def the_report_names_who_accepted_the_loss(browser: Browser) -> None:
    page = report(browser, "accepted loss")
    names(page.locator(".accepted"), "ben: a test row", "accepted loss")
    expect(page.locator(".turn")).to_contain_text("ann")
    expect(page.locator(".accepted")).to_contain_text("1 row")
    expect(page.locator("main")).not_to_contain_text(re.compile(r"\b1 rows"))


def the_page_still_says_who_approved(browser: Browser) -> None:
    page = visit(browser, "completed")
    for part in ("#approvals", "#former"):
        expect(page.locator(part)).to_contain_text("approved by bea")


def a_rollback_is_called_one_and_is_of_who_ordered_it(browser: Browser) -> None:
    page, paper = visit(browser, "rolled back"), report(browser, "rolled back")
    names(page.locator("#now .who"), "by ben", "rolled back")
    expect(page.locator("#former .who")).to_have_text("by ben")
    expect(page.locator("#former li > time")).to_have_attribute("data-at", str(SCENES["rolled back"]["facts"]["at"]))
    names(paper.locator(".turn"), "by ben", "rolled back")
    for shown in (page, paper):
        expect(shown.locator(".state")).to_have_text("rolled back")
        assert "abort" not in shown.title() + shown.locator("main").inner_text()


def the_report_lists_and_counts_every_run(browser: Browser) -> None:
    page, outcomes = report(browser, "automatic rollback"), SCENES["automatic rollback"]["facts"]["outcomes"]
    rows = page.locator("tbody tr").evaluate_all("rows => rows.map((row) => [Number(row.cells[0].textContent), !!row.querySelector('.bad')])")
    assert sorted(rows) == outcomes, rows
    ran, _back, done, failed = map(int, re.findall(r"\d+", page.locator(".count").inner_text()))
    assert (ran, done, failed) == (len(outcomes), len(outcomes) - 1, 1)
    expect(page.locator(".closing")).to_contain_text("LK5001")


def the_report_can_be_printed(browser: Browser) -> None:
    page = report(browser, "automatic rollback")
    page.pdf(path=SHOTS / "report.pdf", format="A4")
    page.emulate_media(media="print")
    expect(page.get_by_text("id bigint")).to_be_visible()
    # Columns break as pages do. This one would end between the lanes and their axis.
    lanes, axis = page.evaluate("""() => {
        const [main, lanes, axis] = ["main", ".lanes", ".axis"].map((part) => document.querySelector(part));
        main.style.cssText = `columns: 1; column-fill: auto; height: ${lanes.getBoundingClientRect().bottom + 2}px`;
        return [lanes, axis].map((part) => part.getBoundingClientRect().left);
    }""")
    assert lanes == axis, (lanes, axis)


def a_rolling_plan_shows_its_trial(browser: Browser) -> None:
    expect(visit(browser, "rolling plan").locator("#pending [data-trial=succeeded]")).to_be_visible()


def a_plan_does_not_hide_the_last_outcome(browser: Browser) -> None:
    expect(visit(browser, "second plan").locator("#now .closing")).to_contain_text("LK5001")
    page = visit(browser, "rejected")
    expect(page.locator("#now .closing")).to_contain_text("LK5001")
    expect(fact(page, "Outage")).to_be_visible()


def a_plan_names_only_the_steps_of_each_line(browser: Browser) -> None:
    shown = visit(browser, "rolling plan").locator(".steps").first.locator("li > small:first-child").all_text_contents()
    ranges = [[part.split("–") for part in line.split(", ")] for line in shown]
    steps = [[step for ends in line for step in range(int(ends[0]), int(ends[-1]) + 1)] for line in ranges]
    assert steps == SCENES["rolling plan"]["facts"]["lines"] and any(len(line) > 1 for line in ranges), shown


def a_scheduled_upgrade_shows_its_start(browser: Browser) -> None:
    page = visit(browser, "scheduled")
    expect(page.locator(".state")).to_have_text("scheduled")
    expect(page.locator("#now .who time")).to_have_attribute("data-at", str(SCENES["scheduled"]["facts"]["at"]))
    expect(fact(page, "Steps").locator("small")).to_be_empty()


def the_estimate_moves(browser: Browser) -> None:
    def seconds(text: str) -> float:
        return sum(float(number) * {"min": 60, "s": 1}[unit] for number, unit in re.findall(r"([\d.]+) (min|s)\b", text))

    begun, halfway, late = (fact(visit(browser, scene), "Steps").locator("small").inner_text() for scene in ("migrating", "halfway", "late"))
    over, after = late.split(";")
    assert seconds(begun) > seconds(halfway) > seconds(after) > 0, (begun, halfway, late)
    assert f"step {SCENES['late']['facts']['step']} " in over and seconds(over) == 60, late


def a_hold_is_told_as_it_was(browser: Browser) -> None:
    expect(visit(browser, "hold begins").locator("main")).not_to_contain_text("maintenance page")
    expect(fact(visit(browser, "nothing held"), "Requests")).to_contain_text("none held")


def a_phone_shows_the_trial_on_its_first_screen(browser: Browser) -> None:
    """Even below the closing text of a failed upgrade, and with a browser's bars."""
    page = visit(browser, "second plan", viewport=PHONE | {"height": 660}, is_mobile=True, has_touch=True)
    page.screenshot(path=SHOTS / "pages-plan-390.png", full_page=True)
    expect(page.locator("[data-trial] b")).to_be_in_viewport(ratio=1)
    assert page.evaluate("document.documentElement.scrollWidth") <= PHONE["width"]


def blanks_are_no_reason(browser: Browser) -> None:
    agent = Agent("migrating")
    page = visit(browser, agent)
    confirm = open_pause(page, " \n ")
    confirm.click()
    page.get_by_role("textbox").fill(" why ")
    confirm.click()
    expect(page.get_by_role("dialog")).not_to_be_visible()
    assert [asked["reason"] for asked in agent.asked] == ["why"], agent.asked


def a_revoked_page_is_emptied(browser: Browser) -> None:
    for says_so in (False, True):
        agent = Agent("halted")
        page = visit(browser, agent)
        page.get_by_role("button", name="Show log").first.click()
        expect(page.get_by_role("log")).to_contain_text(OUTPUT)
        agent.says_so, agent.revoked = says_so, True
        expect(page.locator("main")).to_have_text("")
        expect(page.get_by_role("dialog")).not_to_be_visible()
        assert not any(text in page.content() for text in (OUTPUT, "it did not work", "library")), page.content()


def a_dialog_is_disabled_while_no_agent_answers(browser: Browser) -> None:
    agent = Agent("migrating")
    page = visit(browser, agent)
    confirm = open_pause(page)
    agent.hangs = True
    expect(confirm).to_be_disabled()
    expect(page.locator("#unheard")).to_be_visible()
    agent.hangs = False
    expect(confirm).to_be_enabled()


def a_request_leaves_an_agent_that_hangs_but_not_one_that_works(browser: Browser) -> None:
    """All three at once, because each takes seconds."""
    hanging, second, proxy, slow, idle = (Agent("migrating") for _ in range(5))
    hanging.others, slow.others = [second.origin], [idle.origin]
    hanging.fates, proxy.fates, slow.fates = ["hang"], ["hang"], ["slow"]
    pages = [visit(browser, agent) for agent in (hanging, proxy, slow)]
    for page in pages:
        open_pause(page).click()
    for page in pages:
        expect(page.get_by_role("dialog")).not_to_be_visible()
    for first, again in (hanging.asked + second.asked, proxy.asked):
        assert first["id"] == again["id"], (first, again)
    assert (len(second.asked), len(slow.asked) + len(idle.asked)) == (1, 1)


def a_second_click_repeats_a_request_that_may_have_arrived(browser: Browser) -> None:
    proxy = Agent("migrating")
    proxy.fates = ["fail"] * 3
    page = visit(browser, proxy)
    confirm = open_pause(page)
    confirm.click()
    expect(page.locator("#answer")).to_contain_text("502")
    confirm.click()
    expect(page.get_by_role("dialog")).not_to_be_visible()
    assert len(proxy.asked) == 4 and len({asked["id"] for asked in proxy.asked}) == 1, proxy.asked


CHECKS: list[Callable[[Browser], None]] = [
    the_report_names_who_accepted_the_loss,
    the_page_still_says_who_approved,
    a_rollback_is_called_one_and_is_of_who_ordered_it,
    the_report_lists_and_counts_every_run,
    the_report_can_be_printed,
    a_rolling_plan_shows_its_trial,
    a_plan_does_not_hide_the_last_outcome,
    a_plan_names_only_the_steps_of_each_line,
    a_scheduled_upgrade_shows_its_start,
    the_estimate_moves,
    a_hold_is_told_as_it_was,
    a_phone_shows_the_trial_on_its_first_screen,
    blanks_are_no_reason,
    a_revoked_page_is_emptied,
    a_dialog_is_disabled_while_no_agent_answers,
    a_request_leaves_an_agent_that_hangs_but_not_one_that_works,
    a_second_click_repeats_a_request_that_may_have_arrived,
]


def main() -> None:
    expect.set_options(timeout=PATIENCE)
    with sync_playwright() as playwright:
        program = shutil.which("chromium") or sys.exit("chromium is missing")
        browser = playwright.chromium.launch(executable_path=program, args=QUIET)
        # One for all pages at a desk, because each context costs a start of its own.
        browser.new_context(viewport=DESK)
        for check in CHECKS:
            since = time.monotonic()
            try:
                check(browser)
            except Exception:
                FAULTS.append(f"{check.__name__}: {traceback.format_exc()}")
            print(f"{time.monotonic() - since:4.1f} s  {check.__name__}")
            for page in [page for context in browser.contexts for page in context.pages]:
                page.close()
    sys.exit("\n".join(FAULTS) or None)


main()
