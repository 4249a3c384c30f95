"""JupyterHub below /jupyter, as its guide "from the ground up" has it: the only hub and nginx on one host, PostgreSQL on another."""

import base64
import hashlib
import http.client
from pathlib import Path
from typing import Any
from zipfile import ZipFile, ZipInfo

from existing.hosts import Host, shell
from existing.site import Users

from . import downloads, faults, truth
from .faults import Fault
from .product import Product
from .traffic import EDITED, Reviser

VENV, PORT, HUB, TOKEN = "/opt/jupyterhub", 8000, "/jupyter/hub", "0123456789abcdef"
CONFIG, UNIT_FILE = f"{VENV}/etc/jupyterhub/jupyterhub_config.py", f"{VENV}/etc/systemd/jupyterhub.service"
SETTINGS = """c = get_config()
c.JupyterHub.bind_url = 'http://:{port}/jupyter'
c.JupyterHub.db_url = '{url}'
c.JupyterHub.services = [{{'name': 'enrolment', 'api_token': '{token}'}}]
c.JupyterHub.load_roles = [{{'name': 'enrolment', 'scopes': ['admin:groups'], 'services': ['enrolment']}}]
"""
SERVICE = f"""[Unit]
Description=JupyterHub
After=syslog.target network.target
[Service]
User=root
Environment="PATH=/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:{VENV}/bin"
ExecStart={VENV}/bin/jupyterhub -f {CONFIG}
[Install]
WantedBy=multi-user.target
"""
NGINX = f"""map $http_upgrade $connection_upgrade {{
    default upgrade;
    '' close;
}}
server {{
    listen 80 default_server;
    location /jupyter/ {{
        proxy_pass http://127.0.0.1:{PORT};
        proxy_redirect off;
        proxy_set_header X-Real-IP $remote_addr;
        proxy_set_header Host $host;
        proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
        proxy_set_header X-Forwarded-Proto $scheme;
        proxy_set_header Upgrade $http_upgrade;
        proxy_set_header Connection $connection_upgrade;
    }}
}}
"""


def write_wheel(path: Path, files: dict[str, bytes], record: str, program: str) -> None:
    digests = {name: base64.urlsafe_b64encode(hashlib.sha256(content).digest()).decode().rstrip("=") for name, content in files.items()}
    lines = "".join(f"{name},sha256={digests[name]},{len(content)}\n" for name, content in files.items())
    with ZipFile(path, "w") as wheel:
        for name, content in (files | {record: f"{lines}{record},,\n".encode()}).items():
            entry = ZipInfo(name)
            entry.external_attr = (0o100755 if name == program else 0o100644) << 16
            wheel.writestr(entry, content)


class Teacher(Reviser):
    PAUSE, STORED = 1.0, "201"
    headers = {"Authorization": f"token {TOKEN}"}

    def send(self, connection: http.client.HTTPConnection, name: str) -> str:
        connection.request("POST", f"{HUB}/api/groups/{name}", "{}", self.headers)
        return str(connection.getresponse().status)

    def edit(self, name: str) -> None:
        self.api("PUT", f"{HUB}/api/groups/{name}/properties", {"note": EDITED})

    def delete(self, name: str) -> None:
        self.api("DELETE", f"{HUB}/api/groups/{name}")

    def read(self) -> dict[str, Any]:
        found: dict[str, Any] = {}
        while groups := self.api("GET", f"{HUB}/api/groups?offset={len(found)}&limit=200"):
            found |= {group["name"]: group for group in groups}
        return found


class JupyterHub(Product):
    OLD, NEW, UNIT, RECOGNISED = "4.1.6", "5.2.1", "jupyterhub", False
    WRITES = "groups"
    SCHEMA, PAGE = "select version_num from alembic_version", f"{HUB}/login"
    # The last migration cannot record itself.
    OBSTACLE = (
        "alter table alembic_version add constraint obstacle check (version_num <> '4621fec11365')",
        "alter table alembic_version drop constraint obstacle",
    )

    @classmethod
    def download(cls, directory: Path) -> None:
        old, new = (f"jupyterhub=={version} psycopg2-binary" for version in [cls.OLD, cls.NEW])
        downloads.python(directory, ("2024-08-15", old), ("2024-11-15", new))
        downloads.debs(directory, "debs", "nodejs/bookworm")
        shell("npm install --silent --global --ignore-scripts --cache cache --prefix proxy configurable-http-proxy@4.6.2; rm -r cache", cwd=directory)

    def install(self) -> None:
        self.balancer, database = self.site.boot("hub", "db")
        hub, self.members, self.url = self.balancer, [self.balancer], self.site.postgres(database, "jupyterhub")
        downloads.install_debs(hub, f"{self.downloads}/debs")
        downloads.install_virtualenv(hub, self.cached, VENV)
        hub.write(CONFIG, SETTINGS.format(port=PORT, url=self.url, token=TOKEN), "600")
        hub.write(UNIT_FILE, SERVICE)
        hub.write("/etc/nginx/sites-available/default", NGINX)
        hub.run(f"""cp -a {self.downloads}/proxy/. /usr/local; sed -i '/^find-links/s|$| /mnt/shared|' /etc/pip.conf
            ln -s {UNIT_FILE} /etc/systemd/system; systemctl enable --now jupyterhub nginx""")

    def users(self) -> Users:
        return Teacher(self.balancer)

    def rows(self) -> list[str]:
        return self.site.sql("select name from groups")

    def running(self, member: Host) -> str:
        return member.run(f"curl -sf -o /dev/null -w '%header{{x-jupyterhub-version}}' 127.0.0.1:{PORT}{HUB}/api/")

    def truth(self) -> dict[str, Any]:
        return {
            **truth.of_database(self.site, self.members),
            **truth.of_nginx(self.balancer, self.members),
            "balancers.front.servers": {"hub": f"127.0.0.1:{PORT}"},
            **truth.of_virtualenv(VENV, "jupyterhub"),
            "parameters.service.units": ["jupyterhub.service"],
            "parameters.upgrade.files": [CONFIG],
            "parameters.ready.http": f"http://{{member.host}}:{PORT}{HUB}/health",
            # It guesses the start page, which redirects.
            "parameters.ready.status": 302,
        }

    def answers(self) -> dict[str, Any]:
        return {"parameters.upgrade.command": [f"{VENV}/bin/jupyterhub", "upgrade-db", "-f", CONFIG]}

    def build_faulty(self, fault: Fault, version: str) -> bool:
        script = faults.launcher(
            fault,
            version,
            unit=self.UNIT,
            program=[f"{VENV}/bin/python", "-m", "jupyterhub"],
            start=["-f", CONFIG],
            url=self.url,
            row="insert into oauth_codes (code) values ('started')",
            port=PORT,
            health=f"{HUB}/health",
            inner_arguments=[f"--JupyterHub.bind_url=http://127.0.0.1:{faults.INNER_PORT}/jupyter"],
            python=f"{VENV}/bin/python",
        )
        wheel = f"jupyterhub-{self.NEW}-py3-none-any.whl"
        with ZipFile(self.cached / "wheels" / wheel) as sound:
            files = {name.replace(f"-{self.NEW}.", f"-{version}."): sound.read(name) for name in sound.namelist()}
        about, program = f"jupyterhub-{version}.dist-info", f"jupyterhub-{version}.data/scripts/jupyterhub"
        for name, old, new in [
            (f"{about}/METADATA", f"\nVersion: {self.NEW}", f"\nVersion: {version}"),
            ("jupyterhub/_version.py", self.NEW.replace(".", ", "), version.replace(".", ", ")),
            (f"{about}/entry_points.txt", "jupyterhub = jupyterhub.app:main\n", ""),
        ]:
            assert old.encode() in files[name], name
            files[name] = files[name].replace(old.encode(), new.encode())
        files[program] = script.encode()
        del files[f"{about}/RECORD"]
        write_wheel(self.site.shared / wheel.replace(self.NEW, version), files, f"{about}/RECORD", program)
        return True


PRODUCT = JupyterHub
