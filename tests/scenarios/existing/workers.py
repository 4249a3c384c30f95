"""A trial runs the application's worker and the job of its timer."""

import json

from . import packaging
from .site import Site

# What each release does in place of a sound line, and the exit code of its trial.
FLAWS = {"3.0": ("", 0), "3.1": ('note("work")', 3), "3.2": ('note("tick ends")', 3)}


def workers(site: Site) -> None:
    members, db = packaging.install_in_place(site)
    job = "Type=oneshot\nUser=nobody\nEnvironmentFile=/etc/default/shop"
    for member in members:
        member.write("/etc/systemd/system/shop-worker.service", packaging.unit("/opt/shop/bin/shop work"))
        # The second job fails with every release.
        for name in ["tick", "report"]:
            member.write(f"/etc/systemd/system/shop-{name}.service", packaging.unit(f"/opt/shop/bin/shop {name}", job))
            member.write(f"/etc/systemd/system/shop-{name}.timer", "[Timer]\nOnCalendar=2099-01-01\n[Install]\nWantedBy=timers.target\n")
        member.run("systemctl enable --now shop-worker shop-tick.timer shop-report.timer")
    site.nginx(db, members)
    for command in site.discover("shop", packaging.IN_PLACE):
        site.type(command)
    for version, (sound, status) in FLAWS.items():
        program = packaging.program(version)
        (site.shared / f"shop-{version}").write_text(program.replace(sound, "sys.exit(1)") if sound else program)
        report = json.loads(site.type(f"lockkeeper trial --to {version} --json", status))["trials"]["main"]["report"]
        assert report["start"] == "healthy" and not report.get("start_writes"), report
        assert any("shop-report.service" in note for note in report["notes"]), report
        assert version != "3.0" or report["rollback"]["passed"]["rows"] > 0, report
    assert site.sql("select distinct release from notes") == ["1.0"]
