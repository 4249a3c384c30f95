"""Directus as an npm project, started with npx on two hosts that share the uploads; MariaDB and HAProxy on a third.

It needs a newer Node.js than Debian's, which micromamba installs from conda-forge.
"""

import http.client
import json
import shlex
from pathlib import Path
from typing import Any

from existing.hosts import Host, shell
from existing.site import PASSWORD, Users

from . import downloads, truth
from .product import Product
from .traffic import EDITED, Reviser

ROOT, PORT, TOKEN = "/opt/directus", 8055, "of-the-administrator"
UPLOADS = f"{ROOT}/uploads"
SETTINGS = f"""PORT={PORT}
PUBLIC_URL="http://%(db)s"
DB_CLIENT="mysql"
DB_HOST="%(db)s"
DB_PORT="3306"
DB_DATABASE="directus"
DB_USER="directus"
DB_PASSWORD="{PASSWORD}"
SECRET="only-for-this-test-0123456789abcdef"
TELEMETRY=false
EMAIL_VERIFY_SETUP=false
# On two cores it would refuse requests while a release is staged.
PRESSURE_LIMITER_ENABLED=false
"""
SERVICE = f"""[Unit]
After=network.target
[Service]
User=directus
WorkingDirectory={ROOT}
ExecStart=/usr/bin/npx directus start
Restart=on-failure
[Install]
WantedBy=multi-user.target
"""
NPM = "ignore-scripts=true\naudit=false\nfund=false\nupdate-notifier=false\n"


class Editor(Reviser):
    """Uploads files."""

    PAUSE = 1.0
    headers = {"Authorization": f"Bearer {TOKEN}"}

    def send(self, connection: http.client.HTTPConnection, name: str) -> str:
        headers = self.headers | {"Content-Type": "multipart/form-data; boundary=part"}
        part = f'Content-Disposition: form-data; name="file"; filename="{name}.txt"\r\nContent-Type: text/plain\r\n\r\n{name}'
        connection.request("POST", "/files", f"--part\r\n{part}\r\n--part--\r\n", headers)
        return str(connection.getresponse().status)

    def edit(self, name: str) -> None:
        self.api("PATCH", f"/files/{self.read()[name]['id']}", {"description": EDITED})

    def delete(self, name: str) -> None:
        self.api("DELETE", f"/files/{self.read()[name]['id']}")

    def read(self) -> dict[str, Any]:
        return {file["filename_download"].split(".")[0]: file for file in self.api("GET", "/files?limit=-1")["data"]}


class Directus(Product):
    OLD, NEW, UNIT = "11.13.4", "11.14.1", "directus"
    WRITES = "directus_files"
    SCHEMA = "select count(*) from directus_migrations"
    PAGE = "/admin/login"
    # Staging it takes minutes.
    PHASES = ["failed migration", "upgrade", "rollback"]
    # The first migration changes its tables, and then cannot be recorded.
    OBSTACLE = ("create trigger refuse before insert on directus_migrations for each row signal sqlstate '45000'", "drop trigger refuse")

    @classmethod
    def download(cls, directory: Path) -> None:
        downloads.debs(directory, "database", "mariadb-server")
        downloads.debs(directory, "client", "mariadb-client")
        (directory / "project").mkdir()
        # This version of isolated-vm comes compiled.
        manifest = {"name": "cms", "private": True, "overrides": {"isolated-vm": "6.1.2"}}
        (directory / "project/package.json").write_text(json.dumps(manifest))
        # The cache stands in for the registry, and so has to hold the new release too.
        npm = f"npm --cache {directory}/cache " + " ".join(f"--{setting}" for setting in NPM.split())
        shell(f"""cd {directory}; npm config get registry >registry
            micromamba create --quiet --yes --always-copy --prefix {directory}/node --override-channels --channel conda-forge nodejs=22
            export PATH={directory}/node/bin:$PATH; cd project; {npm} install --save-exact directus@{cls.OLD}
            cp -a . ../new; cd ../new; {npm} install --save-exact directus@{cls.NEW}; cd ..; rm -r new""")

    def install(self) -> None:
        *self.members, self.balancer = self.site.boot("w1", "w2", "db")
        downloads.install_debs(self.balancer, f"{self.downloads}/database")
        self.site.mariadb(self.balancer, "directus")
        registry = (self.cached / "registry").read_text()
        for member in self.members:
            downloads.install_debs(member, f"{self.downloads}/client")
            member.run(f"""for name in node npm npx; do ln -s {self.downloads}/node/bin/$name /usr/bin; done; useradd --system --create-home directus
                cp -a {self.downloads}/project {ROOT}; cp -a {self.downloads}/cache /home/directus/.npm
                mkdir -p {ROOT}/extensions {UPLOADS} /mnt/shared/uploads; mount --bind /mnt/shared/uploads {UPLOADS}""")
            member.write("/home/directus/.npmrc", f"{NPM}offline=true\nregistry={registry}")
            member.write(f"{ROOT}/.env", SETTINGS % {"db": self.balancer.address}, "600")
            member.write("/etc/systemd/system/directus.service", SERVICE)
            member.run(f"chown -R directus: {ROOT} /home/directus")
        administrator = f"ADMIN_EMAIL=admin@example.com ADMIN_PASSWORD=of-nobody ADMIN_TOKEN={TOKEN}"
        self.members[0].run(f"cd {ROOT}; {administrator} runuser -u directus -- npx directus bootstrap")
        for member in self.members:
            member.run("systemctl enable --now directus")
        self.site.haproxy(self.balancer, self.members, PORT, "option httpchk GET /server/ping")

    def users(self) -> Users:
        return Editor(self.balancer)

    def rows(self) -> list[str]:
        return self.site.sql("select substring_index(filename_download, '.', 1) from directus_files")

    def files(self) -> list[str]:
        return self.members[0].run(f"grep -rh '' {UPLOADS}").splitlines()

    def running(self, member: Host) -> str:
        return str(json.loads(member.run(f"curl -sf -H 'Authorization: Bearer {TOKEN}' 127.0.0.1:{PORT}/server/info"))["data"]["version"])

    def truth(self) -> dict[str, Any]:
        return {
            **truth.of_database(self.site, self.members),
            **truth.of_haproxy(self.balancer, self.members),
            "parameters.service.units": ["directus.service"],
            "parameters.release.kind": "in-place",
            "parameters.release.path": ROOT,
            "parameters.release.install": ["/usr/bin/npm", "install", "--save-exact", "directus@{version}"],
            "parameters.release.data": ["uploads"],
            "parameters.version.command": lambda command: self.members[0].run(shlex.join(command)) == self.OLD,
            "parameters.upgrade.files": [f"{ROOT}/.env"],
            "parameters.ready.http": truth.OneOf(*(f"http://{{member.host}}:{PORT}/server/{page}" for page in ["health", "ping"])),
        }

    def verify(self, version: str) -> None:
        """Nobody has edited a file of the installation."""
        if version == self.OLD:
            findings = json.loads(self.site.type(f"lockkeeper check --to {self.NEW} --json", 0, 2))["findings"]
            assert not [finding for finding in findings if finding.get("code") == "LK5309"], findings


PRODUCT = Directus
