"""A `wagtail start` project on two hosts, under gunicorn's socket and a local nginx, with shared uploads; MariaDB and HAProxy on a third."""

import http.client
import itertools
import re
from http.cookies import SimpleCookie
from pathlib import Path
from typing import Any

from existing import packaging
from existing.hosts import Host, shell
from existing.site import PASSWORD, Users

from . import downloads, truth
from .product import Product
from .traffic import EDITED, Reviser

NAME, PROJECT = "www.example.test", "/opt/mysite"
PYTHON = f"{PROJECT}/env/bin/python"
EDITOR = {"username": "editor", "password": "of-the-editor"}
GET = f"curl -sf -H 'Host: {NAME}' 127.0.0.1"
SETTINGS = """SECRET_KEY = "of-this-test"
ALLOWED_HOSTS = ["{name}", "{host}"]
WAGTAIL_ENABLE_UPDATE_CHECK = False
DATABASES = {{
    "default": {{
        "ENGINE": "django.db.backends.mysql",
        "NAME": "mysite",
        "USER": "mysite",
        "PASSWORD": "{password}",
        "HOST": "{host}",
    }}
}}
"""
# Wagtail has no public page with its version. Only the test knows this one.
VERSION_PAGE = """
import wagtail
from django.http import HttpResponse

urlpatterns.insert(0, path("colophon/", lambda _: HttpResponse(wagtail.__version__)))
"""
PRODUCTION = "DJANGO_SETTINGS_MODULE=mysite.settings.production"
ACCOUNT = f"User=wagtail\nWorkingDirectory={PROJECT}\nEnvironment={PRODUCTION}"
UNITS = {
    "gunicorn.service": "[Unit]\nRequires=gunicorn.socket\n"
    + packaging.unit(f"{PROJECT}/env/bin/gunicorn --workers 2 --timeout 120 mysite.wsgi", f"Type=notify\n{ACCOUNT}\nKillMode=mixed\nPrivateTmp=true"),
    "gunicorn.socket": "[Socket]\nListenStream=/run/gunicorn.sock\nSocketUser=www-data\nSocketMode=0660\n[Install]\nWantedBy=sockets.target\n",
}
PUBLISHING = {
    "publish.service": f"[Service]\nType=oneshot\n{ACCOUNT}\nExecStart={PYTHON} manage.py publish_scheduled\n",
    "publish.timer": "[Timer]\nOnCalendar=*:0/5\n[Install]\nWantedBy=timers.target\n",
}
NGINX = f"""server {{
    listen 80 default_server;
    location /static/ {{ root {PROJECT}; }}
    location /media/ {{ root {PROJECT}; }}
    location / {{
        include proxy_params;
        proxy_pass http://unix:/run/gunicorn.sock;
    }}
}}
"""


class Editor(Reviser):
    """Uploads documents through the admin form. Each has its title as its content."""

    PAUSE, STORED = 1.0, "302 /admin/documents/"

    def __init__(self, balancer: Host) -> None:
        super().__init__(balancer, "/admin/documents/add/")
        self.cookies = SimpleCookie()
        with self.connect() as connection:
            connection.request("GET", "/admin/login/")
            self.answer(connection)
            status = self.submit(connection, "/admin/login/", EDITOR)
        assert status == "302 /admin/", status

    def answer(self, connection: http.client.HTTPConnection) -> str:
        response = connection.getresponse()
        response.read()
        for cookie in response.headers.get_all("Set-Cookie", []):
            if cookie.startswith(("csrftoken=", "sessionid=")):
                self.cookies.load(cookie)
        return f"{response.status} {response.getheader('Location', '')}".strip()

    def submit(self, connection: http.client.HTTPConnection, path: str, form: dict[str, str]) -> str:
        lines = []
        for field, value in form.items():
            filename = f'; filename="{value}.txt"' if field == "file" else ""
            lines += ["--part", f'Content-Disposition: form-data; name="{field}"{filename}', "", value]
        headers = {
            "Content-Type": "multipart/form-data; boundary=part",
            "Cookie": "; ".join(f"{name}={cookie.value}" for name, cookie in self.cookies.items()),
            "X-CSRFToken": self.cookies["csrftoken"].value,
        }
        connection.request("POST", path, "\r\n".join([*lines, "--part--", ""]), headers)
        return self.answer(connection)

    def send(self, connection: http.client.HTTPConnection, name: str) -> str:
        return self.submit(connection, self.path, {"title": name, "file": name})

    def change(self, name: str, action: str) -> None:
        path = f"/admin/documents/{action}/{self.read()[name]['id']}/"
        with self.connect() as connection:
            status = self.submit(connection, path, {"title": f"{name} {EDITED}"})
        assert status == self.STORED, f"{path}: {status}"

    def edit(self, name: str) -> None:
        self.change(name, "edit")

    def delete(self, name: str) -> None:
        self.change(name, "delete")

    def read(self) -> dict[str, Any]:
        """From the pages of the admin's list. Uploads meanwhile can only make a row show twice."""
        found: dict[str, Any] = {}
        for page in itertools.count(1):
            with self.connect() as connection:
                connection.request("GET", f"/admin/documents/?p={page}", headers={"Cookie": f"sessionid={self.cookies['sessionid'].value}"})
                text = connection.getresponse().read().decode()
            rows = re.findall(rf'id="document_(\d+)_title">([0-9a-f]{{32}})( {EDITED})?', text)
            if {name for _, name, _ in rows} <= set(found):
                break
            found |= {name: {"id": number, "title": name + edited} for number, name, edited in rows}
        return found


def documents(member: Host) -> set[str]:
    """The titles of the documents whose file the member has, with its content."""
    lines = member.run(f"cd {PROJECT}/media; grep -rH '' documents").splitlines()
    return {title for path, title in (line.split(":", 1) for line in lines) if path == f"documents/{title}.txt"}


class Wagtail(Product):
    OLD, NEW, UNIT = "6.3.5", "7.1.1", "gunicorn"
    WRITES, KEEPS_ALL = "wagtaildocs_document", True
    SCHEMA = "select count(*) from django_migrations"
    # The last migration adds this column. MariaDB keeps what the earlier ones did.
    OBSTACLE = ("alter table wagtailusers_userprofile add keyboard_shortcuts int", "alter table wagtailusers_userprofile drop keyboard_shortcuts")
    exports = 0

    @classmethod
    def download(cls, directory: Path) -> None:
        downloads.on_this_machine("libmariadb-dev", "pkg-config", "python3-dev")
        old, new = (("2025-09-15", f"wagtail=={version} gunicorn mysqlclient") for version in [cls.OLD, cls.NEW])
        downloads.python(directory, old, new)
        downloads.debs(directory, "server", "mariadb-server")
        downloads.debs(directory, "client", "libmariadb3")
        downloads.debs(directory, "dump", "mariadb-client")

    def install(self) -> None:
        *self.members, self.balancer = self.site.boot("w1", "w2", "db")
        first, second = self.members
        downloads.install_debs(self.balancer, f"{self.downloads}/server")
        self.site.mariadb(self.balancer, "mysite")
        for member in self.members:
            downloads.install_debs(member, f"{self.downloads}/client")
            downloads.install_virtualenv(member, self.cached, f"{PROJECT}/env")
            member.run("useradd --system --uid 900 --create-home --home-dir /var/lib/wagtail wagtail")
        first.run(f"cd {PROJECT}; env/bin/wagtail start mysite .; cat >>mysite/urls.py", VERSION_PAGE)
        first.write(f"{PROJECT}/mysite/settings/local.py", SETTINGS.format(name=NAME, password=PASSWORD, host=self.balancer.address), "600")
        first.run(f"""cd {PROJECT}; export {PRODUCTION} DJANGO_SUPERUSER_PASSWORD={EDITOR["password"]}
            {PYTHON} manage.py migrate
            {PYTHON} manage.py collectstatic --noinput
            {PYTHON} manage.py createsuperuser --noinput --username {EDITOR["username"]} --email editor@example.test""")
        shell(f"tar -c -C {first.home}{PROJECT} --exclude ./env . | tar -x -C {second.home}{PROJECT}")
        for member in self.members:
            for name, text in (UNITS | PUBLISHING if member is first else UNITS).items():
                member.write(f"/etc/systemd/system/{name}", text)
            member.write("/etc/nginx/sites-available/default", NGINX)
            # A bind mount stands for NFS.
            member.write("/etc/fstab", f"/mnt/shared/media {PROJECT}/media none bind\n")
            member.run(f"""mkdir -p {PROJECT}/media; chown -R wagtail: {PROJECT}; install -d -o wagtail /mnt/shared/media; mount {PROJECT}/media
                systemctl enable --now gunicorn.socket gunicorn nginx""")
        first.run("systemctl enable --now publish.timer")
        check = f"http-check send meth GET uri / ver HTTP/1.1 hdr Host {NAME}"
        self.site.haproxy(self.balancer, self.members, 80, "option httpchk", check, "timeout check 20s", "default-server inter 5s")
        self.balancer.wait(f"{GET}/admin/login/")

    def users(self) -> Users:
        return Editor(self.balancer)

    def rows(self) -> list[str]:
        return self.site.sql("select substring_index(title, ' ', 1) from wagtaildocs_document")

    def files(self) -> list[str]:
        return list(set.intersection(*map(documents, self.members)))

    def running(self, member: Host) -> str:
        return member.run(f"{GET}/colophon/")

    def truth(self) -> dict[str, Any]:
        serving = ["gunicorn.service", "gunicorn.socket"]
        return {
            **truth.of_database(self.site, self.members),
            **truth.of_haproxy(self.balancer, self.members),
            **truth.of_virtualenv(f"{PROJECT}/env", "wagtail"),
            "accounts.health": "www-data",
            "parameters.release.path": PROJECT,
            "parameters.release.data": ["media"],
            "parameters.service.units": lambda units: units[0] == serving[0] and set(units) == {*serving, "publish.timer"},
            "parameters.service.roles": lambda roles: [units.split() for units in roles.values()] == [serving],
            "members.w2.labels": lambda labels: list(labels) == ["role"],
            "parameters.upgrade.files": [f"{PROJECT}/mysite/settings/local.py"],
            "parameters.ready.command": lambda words: f"Host: {NAME}" in words and words[-1] in {"http://localhost/", "http://{member.host}:80/"},
        }

    def preparation(self) -> list[str]:
        # Wagtail needs only the library, but backups need mariadb-dump.
        install = f"apt-get -qq install --yes --no-install-recommends {self.downloads}/dump/*.deb"
        return [f"ssh {member.name} 'cp {self.downloads}/dump/*.deb /var/cache/apt/archives; {install}'" for member in self.members]

    def verify(self, version: str) -> None:
        # A file is written before its row, so the files are read last.
        assert set(self.rows()) <= set(self.files())
        for member in self.members:
            # Files that the site writes into the project, and that nobody has declared, outlive upgrades and rollbacks.
            exports = f"runuser -u wagtail -- sh -ec 'mkdir -p {PROJECT}/exports; cd {PROJECT}/exports; ls; touch {self.exports}'"
            assert member.run(exports).split() == [str(number) for number in range(self.exports)]
            mounts = member.run("findmnt --raw --output target").splitlines()
            assert [path for path in mounts if path.startswith(PROJECT)] == [f"{PROJECT}/media"], mounts
            member.run(f"test {PROJECT}/media -ef /mnt/shared/media")
            assert member.run(f"find {PROJECT}.lockkeeper -path '*/media/documents/*' -print -quit") == "", "the share was copied"
            # Without collectstatic, nginx serves the other version's scripts.
            script = re.findall(r'/static/wagtailadmin/js/core\.[^"]*js', member.run(f"{GET}/admin/login/"))[0]
            shipped = f"{PROJECT}/env/lib/python*/site-packages/wagtail/admin/static/wagtailadmin/js/core.js"
            member.run(f"{GET}{script} | cmp - {shipped}")
        self.exports += 1


PRODUCT = Wagtail
