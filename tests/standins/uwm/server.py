"""UWM on Windows, around the process of uwm.py: installation media, instances, their configuration and the vendor's cmdlets.

    server.py media DIR [real]      packages and patches of two releases; `real`: packages for Wine's installer
    server.py settings [INSTANCE]   what an administrator prepares on this host: uwm.ps1, uwm.json, the transfer key
    server.py portal                a person configures both servers
    server.py process start|stop    for windows.py; a server that is incomplete does not start
    server.py cmdlet VERB           for AppSenseInstances.psm1: parameters and result as JSON

coordinator/core/tests/all/facts.md has the sources (U-36 to U-43). Where they are silent this is the worst case: uninstalling loses site,
configuration and encryption key. The services are renamed in the second release, whatever its number.
"""
import json
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
HOST = Path("/etc/uwm")
PORTS = {"Management": 7751, "Personalization": 7771}
# Brand, and the builds that patches lead to. Early media have the patch beside the package.
RELEASES = {"8.4": ("AppSense", {".": 620}), "8.6": ("Ivanti", {"sp": 300, "hf": 620})}
COMMENT = "Managed by IT"
KEY_PASSWORD = "transfer key of the bed"
INSTALLER_CMD = """#!/bin/sh
[ "$1" = /is ] && [ -f "$2" ] && [ -n "$3" ] || { echo "AppSense InstallerCmd: usage"; exit 0; }
echo "msiexec /i \\"$2\\" TRANSFORMS=\\":$3\\" MSINEWINSTANCE=1"
"""


def run(*argv, **more):
    ran = subprocess.run(argv, text=True, capture_output=True, check=False, **more)
    if ran.returncode:
        sys.exit(ran.stdout + ran.stderr or f"{argv} failed")
    return ran.stdout.strip()


def write(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


def media(directory, real=None):
    for at, (release, (brand, patches)) in enumerate(RELEASES.items()):
        services = ([f"{brand} {name} Service" for name in ("Alerts", "Events Dispatcher", "Scheduler", "Deployment")],
                    ["AppSense Personalization Background Service"])
        for nth, server in enumerate(PORTS):
            package = Path(directory, release, "Software/Products", f"{server}Server64.msi")
            code = f"{{A0000000-0000-4000-8000-0000000000{nth}{at}}}"
            write(Path(f"{package}.json"), json.dumps({
                "code": code, "family": f"B0000000-0000-4000-8000-00000000000{nth}", "services": services[nth], "site": server,
                "DisplayName": f"{brand} {server} Server {release}", "DisplayVersion": f"{release}.100",
                "puts": f"{HOST}/files/{release}-{server}"}))
            for folder, build in patches.items():
                write(package.parent / folder / f"{package.stem}.msp", json.dumps({"code": code, "DisplayVersion": f"{release}.{build}"}))
            if real:
                # No tool here builds a patch. Instead the package refuses unless it is given one, and the property with its blanks.
                run(ROOT / "tests/system/scripts/windows/package.sh", package)
                condition = f'Installed OR (PATCH >< "{package.stem}.msp" AND ARPCOMMENTS = "{COMMENT}")'
                run("msibuild", package, "-q", f"INSERT INTO `LaunchCondition` (`Condition`, `Description`) VALUES ('{condition}', 'bare')")
            else:
                write(package, "")
        if not real:
            tool = Path(directory, release, "Bin/InstallerCmd.exe")
            write(tool, INSTALLER_CMD)
            tool.chmod(0o755)


def answers():
    return dict(line.split("=", 1) for line in (HOST / "answers").read_text().splitlines())


def own_database(server):
    return "management" if server == "Management" else answers().get("site", "personalization")


def sql(place, database, login, query):
    host, port = place.replace(",", ":").split(":")
    return run("psql", "-XAtq", "-h", host, "-p", port, "-U", login[0], "-d", database, "-c", query, env=os.environ | {"PGPASSWORD": login[1]})


def settings(instance=""):
    known, values = answers(), json.loads((ROOT / "deploy/sample/uwm.json").read_text())
    account = {"User": known["user"], "Password": known["password"], "SqlAuthentication": True}
    for server, own in values.items():
        own.update(DatabaseServer=known["database"], DatabaseName=own_database(server), Configurer=account, Service=account)
    values["Management"]["TransferKeyPassword"] = KEY_PASSWORD
    write(HOST / "uwm.json", json.dumps(values))
    write(HOST / "instance", instance)
    shutil.copy(ROOT / "deploy/sample/uwm.ps1", HOST)
    sql(known["database"], "management", (known["user"], known["password"]),
        f"create table if not exists transfer_key as select '{KEY_PASSWORD}' as password")


class Instance:
    """An installed server, known by the file that its package puts: RELEASE-SERVER[-NAME]."""

    def __init__(self, file):
        self.file = HOST / "files" / file
        self.release, self.server, self.name = [*file.split("-"), ""][:3]

    def stamp(self):
        return [self.release, self.file.stat().st_ctime_ns]

    def gets(self, what):
        write(HOST / f"{self.server}.{what}", json.dumps(self.stamp()))

    def has(self, what):
        """It outlasts an upgrade in place, but no other installation."""
        note = HOST / f"{self.server}.{what}"
        if not note.exists() or self.server not in windows()["site"]:
            return False
        stamp = json.loads(note.read_text())
        return stamp == self.stamp() or (stamp[0] < self.release and not self.name)

    def configure(self):
        """Leaves it started."""
        pool = {"apppool": {self.server: {"runs": True, "autoStart": "true"}}, "app": {f"{self.server}/": {"pool": self.server}}}
        run("merge.exe", json.dumps(pool | {"site": {self.server: {"runs": True}}}))
        self.gets("configuration")


def windows():
    return json.loads(Path("/etc/windows.json").read_text())


def instances():
    return [Instance(file.name) for file in sorted((HOST / "files").iterdir())]


def portal():
    for one in instances():
        if one.server not in windows()["site"]:
            run("appcmd.exe", "add", "site", f"/name:{one.server}", f"/bindings:http/*:{PORTS[one.server]}:", "/physicalPath:/opt/www")
        one.configure()
        one.gets("key")


def process(verb):
    if verb == "start":
        found = instances()
        if [(one.server, one.release, one.name) for one in found] != [(s, found[0].release, (HOST / "instance").read_text()) for s in PORTS]:
            sys.exit(f"not both servers of one release and instance: {[one.file.name for one in found]}")
        wrong = [f"the {one.server} Server is not configured" for one in found if not one.has("configuration")]
        wrong += [] if found[0].has("key") else ["the encryption key is not the database's"]
        for program in (one for one in windows()["program"].values() if "properties" in one):
            if not program["DisplayVersion"].endswith(".620"):
                wrong.append(f"{program['DisplayName']} lacks patches")
            if program["properties"].get("ARPCOMMENTS") != COMMENT:
                wrong.append(f"{program['DisplayName']} lacks the site's properties")
        if wrong:
            sys.exit("; ".join(wrong))
        write(HOST / "installed", found[0].release)
    os.execv("/opt/uwm/uwmctl", ["uwmctl", verb])


def upgrade(one, given):
    with tempfile.NamedTemporaryFile("w") as login:
        user, password = given["ConfigurerCredential"]
        login.write(f"database={given['DatabaseServer'].replace(',', ':')}\nuser={user}\npassword={password}\n")
        login.flush()
        return run("sh", f"/opt/uwm/{one.release}/bin/uwm", "update", "--database", given["DatabaseName"], "--answers", login.name)


def answer(verb, given):
    if verb == "instances":
        return [{"InstanceId": one.file.name, "Name": one.name or "DEFAULT", "IsDefault": not one.name,
                 "ProductName": f"AppSense {one.server} Server", "InstallPath": "/opt/www/Bin"} for one in instances()]
    one, database = Instance(given["Instance"]), given["DatabaseName"]
    if "ConfigurerSqlAuthentication" not in given or (one.server == "Management") != (database == "management"):
        sys.exit(f"The {one.server} Server cannot log in to {database}.")

    def ask(query):
        return sql(given["DatabaseServer"], database, given["ConfigurerCredential"], query)

    if verb == "has-transfer-key":
        return bool(ask("select password from transfer_key"))
    if verb == "has-key":
        return one.has("key")
    if verb == "retrieve-key":
        if given["Password"] != ask("select password from transfer_key"):
            sys.exit("The transfer key cannot be decrypted.")
        return one.gets("key")
    current = ask("select schema from product") == one.release.replace(".", "")
    if "ReportOnly" in given:
        return f"{database}: no upgrade is required" if current else f"{database} will be upgraded"
    if verb == "database":
        return upgrade(one, given)
    if not current or database != own_database(one.server) or given["WebsiteName"] not in windows()["site"]:
        sys.exit(f"{database} is not this server's database at {one.release}, or the website does not exist.")
    return one.configure()


def cmdlet(verb):
    print(json.dumps(answer(verb, json.load(sys.stdin))))


{"media": media, "settings": settings, "portal": portal, "process": process, "cmdlet": cmdlet}[sys.argv[1]](*sys.argv[2:])
