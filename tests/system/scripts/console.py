#!/usr/bin/env python3
"""People follow a night in a real browser, and decide about it by clicks.

Reads a JSON object from its argument: `plan` (file), `links` (by person), `agents` (by address: process id), `leader`
(address) and its name `led`, `shots` (directory), `typed` and `name` (texts that somebody typed), `holds` (a file that
keeps the upgrade from ending), `went_on` (one that tells that the leader is not missed any more), `mail` and `chat`
(addresses where notices arrive), `program` and `context` (the admin's). Prints what it measured and what arrived, as JSON."""

import json
import os
import shutil
import signal
import subprocess
import sys
import threading
import time
from email import message_from_bytes, policy
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from aiosmtpd.controller import Controller
from aiosmtpd.smtp import SMTP, Envelope, Session
from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import Browser, Locator, Page, expect, sync_playwright

# A night on a machine that builds beside us.
PATIENCE = 30_000
# For what takes many steps of the rollout.
MANY_STEPS = 3 * PATIENCE
PHONE, DESK = {"width": 390, "height": 844}, {"width": 1440, "height": 900}
# What a browser asks its maker's hosts otherwise.
QUIET = [
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
]
GRAVE = {"serious", "critical"}
# The reason of a request that two agents get.
ONCE = "asked of two agents"


def main() -> None:
    night = json.loads(sys.argv[1])
    mails, chats = mailbox(night["mail"]), room(night["chat"])
    expect.set_options(timeout=PATIENCE)
    with sync_playwright() as play:
        program = shutil.which("chromium") or sys.exit("chromium is missing")
        browser = play.chromium.launch(executable_path=program, args=QUIET)
        try:
            told = follow(browser, night)
        except AssertionError:
            # A state alone does not say why it is so.
            print(browser.contexts[-1].pages[0].locator("body").inner_text(), file=sys.stderr)
            raise
        browser.close()
    # Whoever did not look is told.
    deadline = time.monotonic() + PATIENCE / 1000
    while not (mails and chats) and time.monotonic() < deadline:
        time.sleep(0.1)
    print(json.dumps(told | {"mails": mails, "chats": chats}))


def mailbox(address: str) -> list[list[str]]:
    """A mail server; subject and text of what it took."""
    taken = []

    class Take:
        async def handle_DATA(self, _server: SMTP, _session: Session, envelope: Envelope) -> str:
            mail = message_from_bytes(envelope.content, policy=policy.default)
            taken.append([mail["subject"], mail.get_content()])
            return "250 taken"

    host, port = address.split(":")
    Controller(Take(), hostname=host, port=int(port)).start()
    return taken


def room(address: str) -> list[dict]:
    """A chat's web hook; what it was posted."""
    posted = []

    class Post(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            posted.append(json.loads(self.rfile.read(int(self.headers["content-length"]))))
            self.send_response(200)
            self.end_headers()

        def log_message(self, *_: object) -> None:
            pass

    host, port = address.split(":")
    server = HTTPServer((host, int(port)), Post)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return posted


def follow(browser: Browser, night: dict) -> dict:
    asked, faults, told = set(), [], {}

    def person(link: str, size: dict = DESK, **more: Any) -> Page:
        context = browser.new_context(ignore_https_errors=True, viewport=size, **more)
        context.on("request", lambda request: asked.add(urlsplit(request.url).netloc))
        page = context.new_page()
        page.on("pageerror", lambda error: faults.append(str(error)))
        page.on("dialog", lambda dialog: faults.append(f"a dialog: {dialog.message}"))
        page.set_default_timeout(PATIENCE)
        page.goto(link)
        return page

    def shoot(page: Page, name: str) -> None:
        page.screenshot(path=Path(night["shots"]) / f"{name}.png", full_page=True)

    def judge(page: Page, where: str) -> None:
        found = Axe().run(page).response["violations"]
        grave = [f"{one['id']}: {one['nodes'][0]['html']}" for one in found if one["impact"] in GRAVE]
        assert not grave, f"{where}: {grave}"
        told.setdefault("axe", {})[where] = [one["id"] for one in found]

    # Whoever has no pass is told what to do, and nothing else.
    site = "https://" + night["leader"]
    stranger = person(site)
    expect(stranger.locator("body")).to_contain_text("lockkeeper console")
    for path, method in [("/watch", "GET"), ("/ask", "POST"), ("/plan", "POST"), ("/dialog", "POST"), ("/log", "POST")]:
        fetch = "([path, method]) => fetch(path, { method }).then(async (answer) => [answer.status, await answer.text()])"
        status, text = stranger.evaluate(fetch, [path, method])
        assert status == 401 and "lockkeeper console" in text, (path, status, text)

    # One approves, another starts. Their pages are of the agent that leads.
    rita, olga, vera = (person(night["links"][who]) for who in ("rita", "olga", "vera"))
    expect(vera.locator("#now")).to_contain_text("No rollout yet")
    expect(vera.locator("#asks button:visible")).to_have_count(0)

    def choose(page: Page) -> Locator:
        with page.expect_file_chooser() as chooser:
            page.get_by_role("button", name="Open a plan").click()
        chooser.value.set_files(night["plan"])
        dialog = page.get_by_role("dialog")
        expect(dialog.get_by_role("heading")).to_have_text(Path(night["plan"]).name)
        return dialog

    dialog = choose(olga)
    expect(dialog).to_contain_text("is the point of no return")
    expect(dialog).to_contain_text("LK3005")
    expect(dialog.get_by_role("button", name="Start")).to_have_count(0)
    start = {"id": "unapproved", "what": "apply", "plan": Path(night["plan"]).read_text()}
    assert "LK3005" in post(olga, "ask", start)["refused"]
    dialog.get_by_role("button", name="Close").click()
    dialog = choose(rita)
    expect(dialog.get_by_role("textbox")).to_be_visible()
    judge(rita, "a plan")
    shoot(rita, "plan-1440")
    dialog.get_by_role("textbox").fill("CHG-4711")
    dialog.get_by_role("button", name="Approve").click()
    expect(dialog).to_contain_text("Approved.")
    dialog = choose(olga)
    expect(dialog).to_contain_text("approved by rita")
    dialog.get_by_role("button", name="Start").click()
    expect(dialog).not_to_be_visible()

    # What somebody called a stage is shown as it is called. That stage lasts until its file is removed.
    expect(vera.locator("#now .state")).to_have_text(night["name"], timeout=MANY_STEPS)
    told["late_ms"] = late(vera, olga)
    status = json.loads(lockkeeper(night, "status", "--json"))
    busy = {night["led"], status["rollout"]["grant"]["main"]["member"]}
    follower = next(member["address"] for member in status["members"] if member["name"] not in busy)
    elsewhere = person(night["links"]["olga"].replace(night["leader"], follower))
    told["past_a_hang_s"] = decide_past_a_hang(elsewhere, night["agents"][follower])
    decide(olga, "Pause", night["typed"])
    expect(vera.locator("#now .state")).to_have_text("paused")
    said = vera.locator("#events .said", has_text=night["typed"].split("\n")[0]).first
    assert night["typed"] in said.inner_text(), said.inner_text()
    judge(vera, "a pause")
    shoot(vera, "paused-1440")
    Path(night["holds"]).unlink()
    expect(vera.locator("#events")).to_contain_text("migrate database (main): done")

    # The leader is killed: the pages go on with another agent, and decide through it.
    os.kill(night["agents"][night["leader"]], signal.SIGKILL)
    killed = time.monotonic()
    for page in (vera, olga):
        expect(page.locator("#age")).not_to_contain_text(night["led"])
        expect(page.locator("#age")).to_contain_text("leader: ")
    told["without_leader_s"] = round(time.monotonic() - killed, 1)
    decide(olga, "Resume")
    expect(vera.locator("#now .state")).not_to_have_text("paused")
    Path(night["went_on"]).touch()
    phone = person(night["links"]["phone"], PHONE, color_scheme="dark", has_touch=True)
    expect(phone.locator("#now .state")).not_to_have_text("paused")
    shoot(phone, "running-390")
    for page in (vera, phone):
        expect(page.locator("#now .state")).to_have_text("completed", timeout=MANY_STEPS)
    judge(phone, "a phone in the dark")
    wide = phone.evaluate("document.documentElement.scrollWidth")
    assert wide <= PHONE["width"], f"the phone's page is {wide} wide"
    shoot(phone, "completed-390")
    shoot(vera, "completed-1440")
    expect(vera.locator("#approvals")).to_contain_text("approved by rita")
    (rollout,) = json.loads(lockkeeper(night, "history", "--json", "--linearizable"))["rollouts"]
    assert sum(ONCE in event["text"] for event in rollout["events"]) == 1, rollout["events"]

    lockkeeper(night, "operator", "revoke", "vera", "--reason", "has left")
    expect(vera.locator("#source")).to_have_attribute("data-state", "ended")
    expect(vera.locator("main")).to_have_text("")

    assert not faults, faults
    strangers = asked - set(night["agents"])
    assert not strangers, f"requests to {strangers}"
    return told


def post(page: Page, path: str, body: dict) -> dict:
    """A request with the page's pass, for which it has no button."""
    script = """([path, body]) => {
        const headers = { authorization: "Bearer " + sessionStorage.getItem("lockkeeper-pass " + location.href) };
        return fetch(path, { method: "POST", headers, body }).then((answer) => answer.json());
    }"""
    return page.evaluate(script, [path, json.dumps(body)])


def decide(page: Page, what: str, reason: str | None = None) -> None:
    """A click, the question, and the answer."""
    page.get_by_role("button", name=f"{what} …").click()
    dialog = page.get_by_role("dialog")
    if reason is not None:
        dialog.get_by_role("textbox").fill(reason)
    dialog.get_by_role("button", name=what).click()
    expect(dialog).not_to_be_visible()


def lockkeeper(night: dict, *words: str) -> str:
    return subprocess.run([night["program"], "--context", night["context"], *words], check=True, stdout=subprocess.PIPE, text=True).stdout


def decide_past_a_hang(page: Page, agent: int) -> float:
    """The page's agent hangs with a request in its socket, and wakes when another has carried it out. Returns the wait."""
    asked = []
    page.on("request", lambda request: request.url.endswith("/ask") and asked.append(request.post_data_json))
    page.get_by_role("button", name="Pause …").click()
    dialog = page.get_by_role("dialog")
    dialog.get_by_role("textbox").fill(ONCE)
    os.kill(agent, signal.SIGSTOP)
    since = time.monotonic()
    try:
        dialog.get_by_role("button", name="Pause").click()
        expect(dialog).not_to_be_visible()
        waited = time.monotonic() - since
        decide(page, "Resume")
    finally:
        os.kill(agent, signal.SIGCONT)
    # `post` asks the agent that woke. It answers from the log, although there is nothing to resume any more.
    pause, resume = asked[0], asked[-1]
    for repeated in (pause, resume):
        answer = post(page, "ask", repeated | {"sent": None})
        assert "done" in answer, answer
    answer = post(page, "ask", pause | {"id": "overdue", "sent": pause["sent"] - 120_000})
    assert "refused" in answer, answer
    page.close()
    return round(waited, 1)


def late(reader: Page, actor: Page) -> dict:
    """How long after its entry in the log an event is seen, by the clock of this machine: the worst of some."""
    reader.evaluate("""() => {
        window.late = [];
        new MutationObserver(() => {
            const newest = document.querySelector("#events time");
            if (newest && newest.dataset.at !== window.seen) window.late.push(Date.now() - (window.seen = newest.dataset.at));
        }).observe(document.getElementById("events"), { subtree: true, childList: true, attributes: true });
        window.seen = document.querySelector("#events time").dataset.at;
    }""")
    for _ in range(3):
        decide(actor, "Pause", "for a moment")
        decide(actor, "Resume")
    times = reader.evaluate("window.late")
    assert times, "no event was seen"
    return {"events": len(times), "worst": max(times), "median": sorted(times)[len(times) // 2]}


if __name__ == "__main__":
    main()
