#!/usr/bin/env python3
"""The console in Chromium behind nginx and HAProxy, configured as docs/how-to/console.md says.

Its argument is a JSON object: `root` (the site's directory), `program`, `context` (the admin's), `agents` (addresses by
name), `proxies` (two free addresses) and `shots` (directory). The caller restarts killed agents unless ROOT/keep-down
exists. Prints what it measured."""

import json
import os
import re
import shutil
import signal
import ssl
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from axe_playwright_python.sync_playwright import Axe
from console import DESK, GRAVE, PHONE, QUIET, decide, post
from playwright.sync_api import Browser, Page, expect, sync_playwright

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "kit"))
from testkit import kit, wait_for

SETUP = json.loads(sys.argv[1])
ROOT, ADMIN = Path(SETUP["root"]), Path(SETUP["context"])
NGINX, HAPROXY = SETUP["proxies"]
MANUAL = Path(__file__).parents[3] / "docs/how-to/console.md"
PATIENCE_S = 90
CAUSE = "could not extend file: No space left on device"
MIGRATION = rf"""#!/bin/sh
[ -e "$1/disk-full" ] || exec "$1/migrate.real" "$@"
echo 'adding <b>tags</b>'
seq 200
printf '\033[31mERROR\033[0m: {CAUSE}\n' >&2
exit 3
"""


def command(who: str, *words: str) -> list:
    return [SETUP["program"], "--context", ADMIN if who == "admin" else ROOT / who / ADMIN.name, *words]


def lockkeeper(who: str, *words: str, check: bool = True) -> str:
    return subprocess.run(command(who, *words), check=check, stdout=subprocess.PIPE, text=True, cwd=ROOT).stdout


def until(what: str, probe: Callable[[], Any]) -> Any:
    return wait_for(what, probe, ignore=(OSError, subprocess.CalledProcessError))


def pid(agent: str) -> int:
    return int(until("a process id", (ROOT / agent / "pid").read_text))


def certificate(address: str) -> str:
    host, port = address.split(":")
    return until(f"a certificate at {address}", lambda: ssl.get_server_certificate((host, int(port)), timeout=5))


def background(stack: ExitStack, words: list) -> subprocess.Popen:
    process = stack.enter_context(subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=sys.stderr, cwd=ROOT))
    stack.callback(process.terminate)
    return process


def reconfigure(agent: str, keys: str, group: str) -> None:
    file, before = ROOT / agent / "agent.toml", pid(agent)
    text = file.read_text().replace('group = ""', f'group = "{group}"')
    file.write_text(f'{text}[console]\npublic_url = "https://{NGINX}/lockkeeper"\n{keys}\n')
    os.kill(before, signal.SIGTERM)
    until(f"the restart of {agent}", lambda: pid(agent) != before)
    certificate(SETUP["agents"][agent])


def prepare_agents() -> None:
    """n3 has the site's own certificate; n2 has two settings that cannot work."""
    request = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=ops -keyout site.pem.key -out site.pem"
    subprocess.run(request.split(), check=True, capture_output=True, cwd=ROOT)
    own = f'certificate = "{ROOT}/site.pem"\nkey = "{ROOT}/site.pem.key"'
    reconfigure("n1", "", "")
    reconfigure("n2", own.replace(".key", ".missing"), "NO-SUCH-GROUP")
    reconfigure("n3", own, "")
    assert certificate(SETUP["agents"]["n3"]) == (ROOT / "site.pem").read_text()

    def reported() -> bool:
        findings = json.loads(lockkeeper("admin", "doctor", "--json", check=False))["findings"]
        found = {(one["subject"], one["code"]) for one in findings if one["code"].startswith("LK714")}
        return found == {("n2", "LK7140"), ("n2", "LK7141")}

    until("doctor to report both settings", reported)
    assert all(code in (ROOT / "n2/agent.log").read_text() for code in ("LK7140", "LK7141"))


def prepare_upgrade() -> None:
    shutil.copy(ROOT / "migrate.sh", ROOT / "migrate.real")
    (ROOT / "migrate.sh").write_text(MIGRATION)
    (ROOT / "disk-full").touch()
    cluster = ROOT / "cluster.toml"
    policy = 'four_eyes = true\napprovals = 1\nlost_after = "5min"'
    cluster.write_text(re.sub(r"four_eyes.*\napprovals.*\nlost_after.*", policy, cluster.read_text()))
    lockkeeper("admin", "cluster", "apply", str(cluster))
    for name, role in (("olga", "operator"), ("rita", "approver")):
        lockkeeper("admin", "operator", "create", name, "--role", role, "-o", name)


def documented(language: str) -> str:
    block = MANUAL.read_text().split(f"```{language}\n")[1].split("```")[0]
    block = re.sub(r"10\.77\.0\.1(\d):7440", lambda found: SETUP["agents"]["n" + found[1]], block)
    return block.replace("/etc/ssl/library.ca.pem", str(ADMIN.with_suffix(".ca.pem")))


def start_proxies(stack: ExitStack) -> None:
    temporary = "".join(f"{kind}_temp_path {ROOT}/nginx;" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    (ROOT / "nginx.conf").write_text(f"""daemon off; master_process off; pid {ROOT}/nginx.pid; events {{}}
        http {{ {temporary} access_log {ROOT}/access.log;
        server {{ listen {NGINX} ssl; ssl_certificate site.pem; ssl_certificate_key site.pem.key; {documented("nginx")} }} }}""")
    (ROOT / "haproxy.cfg").write_text(f"""defaults
        mode http
        maxconn 100
        timeout connect 2s
        timeout client 30s
        frontend web
        bind {HAPROXY} ssl crt {ROOT}/site.pem
        use_backend lockkeeper if {{ path_beg /lockkeeper }}
        {documented("haproxy")}""")
    background(stack, ["/usr/sbin/nginx", "-e", "stderr", "-c", ROOT / "nginx.conf"])
    background(stack, [kit(), "haproxy", ROOT / "haproxy.cfg", "-n", "100"])
    for proxy in (NGINX, HAPROXY):
        certificate(proxy)


def inspect(page: Page, name: str) -> None:
    """Leaves a screenshot, and checks accessibility and that nothing is cut off."""
    page.screenshot(path=Path(SETUP["shots"]) / f"proxy-{name}.png", full_page=not page.get_by_role("dialog").is_visible())
    grave = [one for one in Axe().run(page).response["violations"] if one["impact"] in GRAVE]
    assert not grave, (name, [(one["id"], one["nodes"][0]["html"]) for one in grave])
    too_wide = "[...document.querySelectorAll('html, dialog, pre')].some((part) => part.scrollWidth > part.clientWidth)"
    assert not page.evaluate(too_wide), name


def state_is(page: Page, part: str, state: str) -> None:
    expect(page.locator(part)).to_have_attribute("data-state", state)


def approve(phone: Page, operator: Page) -> None:
    state_is(operator, ".pending", "waiting")
    expect(operator.locator("#asks button")).to_have_text(["Withdraw …"])
    expect(phone.locator("#asks button")).to_have_text(["Approve …", "Reject …"])
    inspect(phone, "waiting-390")
    phone.get_by_role("button", name="Approve").tap()
    dialog = phone.get_by_role("dialog")
    dialog.get_by_text("Steps (").tap()
    dialog.get_by_text("Commands", exact=True).tap()
    expect(dialog).to_contain_text("migrate.sh")
    dialog.get_by_role("heading").scroll_into_view_if_needed()
    inspect(phone, "approve-390")
    confirm_approval(phone, "CHG-4711")


def confirm_approval(phone: Page, reference: str) -> None:
    dialog = phone.get_by_role("dialog")
    dialog.get_by_role("textbox").fill(reference)
    dialog.get_by_role("button", name="Approve").tap()
    expect(dialog.get_by_role("status")).to_have_text("Approved.")
    dialog.get_by_role("button", name="Close").tap()


def read_log(page: Page) -> None:
    page.get_by_role("button", name="Show log").click()
    for line in ("adding <b>tags</b>", f"ERROR: {CAUSE}"):
        expect(page.get_by_role("log")).to_contain_text(line)
    inspect(page, "log")
    page.get_by_role("button", name="Close").click()


def see_failure(operator: Page, viewer: Page) -> None:
    expect(operator.locator("#why .person")).to_contain_text(CAUSE)
    expect(operator.locator("#why li")).to_have_count(1)
    offered = sorted(operator.locator("main button").all_inner_texts())
    assert offered == ["Retry …", "Roll back …", "Show log"], offered
    assert "[31m" not in operator.locator("main").inner_text()
    inspect(operator, "halted")
    read_log(operator)
    expect(viewer.locator("#why .person")).to_contain_text("LK5002")
    assert CAUSE not in viewer.locator("main").inner_text()
    expect(viewer.locator("main button")).to_have_count(0)
    retry, log = (json.loads(operator.get_by_role("button", name=name).get_attribute("data-open")) for name in ("Retry", "Show log"))
    assert "LK3027" in post(viewer, "ask", retry | {"id": "viewer", "what": "advice", "reason": ""})["refused"]
    assert "LK3027" in post(viewer, "log", log | {"offset": 0})["refused"]


def seconds_until_stale(page: Page, how: signal.Signals) -> float:
    """Timed in the page, so that the delay of this script does not count."""
    state_is(page, "#source", "live")
    page.evaluate("""() => {
        const header = document.getElementById("source");
        window.staleAt = null;
        new MutationObserver(() => header.dataset.state === "stale" && (window.staleAt ??= Date.now())).observe(header, { attributes: true });
    }""")
    os.kill(pid("n1"), how)
    since = time.time()
    state_is(page, "#source", "stale")
    took = page.evaluate("window.staleAt") / 1000 - since
    assert took < 5, took
    return round(took, 1)


def lose_agent(operator: Page, viewer: Page) -> float:
    """nginx knows n1 alone, HAProxy also n2."""
    before = certificate(SETUP["agents"]["n1"])
    (ROOT / "keep-down").touch()
    took = seconds_until_stale(operator, signal.SIGKILL)
    outage = operator.locator("[data-since]").inner_text()
    # Attempts to reconnect do not reset the age.
    expect(operator.locator("#age")).to_contain_text(re.compile(r"\d\d s ago"))
    assert operator.locator("[data-since]").inner_text() == outage
    expect(operator.locator("main button:enabled")).to_have_count(0)
    inspect(operator, "stale")
    expect(viewer.locator("#age")).to_contain_text("Live from n2")
    (ROOT / "keep-down").unlink()
    state_is(operator, "#source", "live")
    assert certificate(SETUP["agents"]["n1"]) == before
    return took


def roll_back(phone: Page, operator: Page) -> None:
    expect(operator.get_by_role("button", name="Roll back")).to_have_count(0)
    phone.get_by_role("button", name="Approve a rollback").tap()
    confirm_approval(phone, "INC-4712")
    operator.get_by_role("button", name="Roll back").click()
    confirm = operator.get_by_role("dialog").get_by_role("button", name="Roll back and lose")
    expect(confirm).to_be_visible()
    inspect(operator, "rollback")
    confirm.click()
    state_is(operator, "#now .state", "restored")
    inspect(phone, "restored-390")


def check_report(browser: Browser) -> None:
    (rollout,) = json.loads(lockkeeper("admin", "history", "--json", "--linearizable"))["rollouts"]
    (halt,) = rollout["halts"]
    assert CAUSE in halt["cause"] and halt["ended"] - halt["since"] > 9_000, halt
    assert [approval["by"] for approval in rollout["approvals"]] == ["rita", "rita"]
    page = browser.new_page(viewport=DESK)
    page.set_content(lockkeeper("admin", "history", "--report", str(rollout["id"]), "-o", "-"))
    expect(page.locator("li", has_text=CAUSE)).to_contain_text("retry by olga")
    page.screenshot(path=Path(SETUP["shots"]) / "proxy-report.png")


def play(browser: Browser, stack: ExitStack) -> dict:
    asked, faults, measured = set(), [], {}

    def visit(address: str, **options: Any) -> Page:
        page = browser.new_page(ignore_https_errors=True, **options)
        page.on("request", lambda request: asked.add(urlsplit(request.url).netloc))
        page.on("pageerror", lambda error: faults.append(str(error)))
        page.set_default_timeout(PATIENCE_S * 1000)
        page.goto(address)
        state_is(page, "#source", "live")
        return page

    operator = visit(lockkeeper("olga", "console").strip(), viewport=DESK)
    lasting = json.loads(lockkeeper("rita", "console", "--valid", "7d", "--json"))
    assert lasting["open_until"] / 1000 > time.time() + 6 * 86_400
    phone = visit(lasting["links"][0], viewport=PHONE, has_touch=True, is_mobile=True)
    shared = lockkeeper("admin", "console", "--role", "viewer").strip()
    viewer = visit(shared.replace(f"{NGINX}/lockkeeper/", f"{HAPROXY}/lockkeeper"), viewport=DESK)
    operator.reload()

    upgrade = background(stack, command("olga", "upgrade", "--to", "2.0", "--yes"))
    approve(phone, operator)
    assert upgrade.wait(PATIENCE_S) == 5
    see_failure(operator, viewer)
    measured["stale_after_kill_s"] = lose_agent(operator, viewer)
    (ROOT / "disk-full").unlink()
    decide(operator, "Retry")
    state_is(operator, "#now .state", "completed")
    read_log(operator)
    roll_back(phone, operator)
    check_report(browser)

    lockkeeper("rita", "operator", "revoke", "rita", "--id", lasting["id"], "--reason", "lost")
    state_is(phone, "#source", "ended")
    expect(phone.locator("main")).to_have_text("")
    stack.callback(os.kill, pid("n1"), signal.SIGCONT)
    measured["stale_after_freeze_s"] = seconds_until_stale(operator, signal.SIGSTOP)
    expect(phone.locator("#said")).to_contain_text("lockkeeper console")
    assert not faults, faults
    assert asked == {NGINX, HAPROXY}, asked
    assert "pass=" not in (ROOT / "access.log").read_text()
    return measured


def main() -> None:
    expect.set_options(timeout=PATIENCE_S * 1000)
    prepare_agents()
    prepare_upgrade()
    with ExitStack() as stack, sync_playwright() as playwright:
        start_proxies(stack)
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"), args=QUIET)
        try:
            print(json.dumps(play(browser, stack)))
        except Exception:
            for context in browser.contexts[:2]:
                print(context.pages[0].locator("body").inner_text(), file=sys.stderr)
            raise


main()
