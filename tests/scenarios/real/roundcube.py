"""Debian's Roundcube, which migrates through dbconfig-common: Apache on two hosts; the database and nginx on a third.

Debian 12 has two versions of it, with the same schema. So the newer package gets two upgrade files more, in the place of its own.
"""

import http.client
import os
from pathlib import Path
from typing import Any

from existing.hosts import NET, Host, shell
from existing.site import PASSWORD, Users

from . import downloads, truth
from .product import Product

# dbconfig-common's name for it: mysql or pgsql.
ENGINE = os.environ.get("LOCKKEEPER_TEST_ENGINE", "mysql")
PACKAGES = ["roundcube-core", "roundcube-mysql", "roundcube-pgsql"]
APACHE = ["apache2", "libapache2-mod-php", "mariadb-client", "dbconfig-mysql", "dbconfig-pgsql"]
# In the order of their names, the second would come first and fail.
UPGRADES = {"+9": "create table labels (id int primary key);", "+10": "alter table labels add name text; create table colours (id int);"}


class Visitor(Users):
    """Opens the login page, which stores a session. Logging in would need a mail server."""

    PAUSE = 0.5

    def send(self, connection: http.client.HTTPConnection, name: str) -> str:
        connection.request("GET", "/roundcube/", headers={"Cookie": f"roundcube_sessid={name}"})
        answer = connection.getresponse()
        return str(answer.status) if b"rcmloginuser" in answer.read() else f"{answer.status} without the form"


class Roundcube(Product):
    # `__init__` reads which versions Debian's pool had.
    OLD, NEW, UNIT, RECOGNISED = "oldest", "newest", "apache2", False
    WRITES = "session"
    SCHEMA = "select count(*) from information_schema.columns where table_name = 'labels' and table_schema in ('roundcube', 'public')"
    OBSTACLE = ("create table colours (obstacle int primary key)", "drop table colours")

    @classmethod
    def download(cls, directory: Path) -> None:
        downloads.on_this_machine("apt-utils")
        downloads.debs(directory, "database", "mariadb-server")
        downloads.debs(directory, "mirror", *PACKAGES, *APACHE)
        new, *_, old = shell("apt-cache madison roundcube-core | cut -d'|' -f2").split()
        older = " ".join(f"{name}={old}" for name in PACKAGES)
        shell(f"apt-get -qq download {older}; dpkg-deb -R roundcube-core_{new}_all.deb ../tree", cwd=directory / "mirror")
        for engine in ["mysql", "pgsql"]:
            for suffix, statements in UPGRADES.items():
                (directory / f"tree/usr/share/dbconfig-common/data/roundcube/upgrade/{engine}/{old}{suffix}").write_text(statements + "\n")
        (directory / "versions").write_text(f"{old} {new}")
        shell(
            f"""dpkg-deb --build ../tree roundcube-core_{new}_all.deb; rm -r ../tree partial
            for file in *%3a*; do mv "$file" "${{file/\\%3a/.}}"; done
            apt-ftparchive packages . >Packages""",
            cwd=directory / "mirror",
        )

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.OLD, self.NEW = (self.cached / "versions").read_text().split()

    def install(self) -> None:
        *self.members, self.balancer = self.site.boot("w1", "w2", "db")
        if ENGINE == "mysql":
            downloads.install_debs(self.balancer, f"{self.downloads}/database")
            self.site.mariadb(self.balancer, "roundcube")
        else:
            self.site.postgres(self.balancer, "roundcube")
        answers = {"dbconfig-install": "boolean true", "database-type": f"select {ENGINE}", f"{ENGINE}/method": "select TCP/IP"}
        answers |= {"remote/host": f"select {self.balancer.address}", "remote/newhost": f"string {self.balancer.address}"}
        answers |= {"db/app-user": f"string roundcube@{NET}.%", f"{ENGINE}/app-pass": f"password {PASSWORD}"}
        packages = " ".join([*APACHE, *(f"{name}={self.OLD}" for name in PACKAGES)])
        for member in self.members:
            member.write("/etc/apt/sources.list", f"deb [trusted=yes] copy:{self.downloads}/mirror ./\n")
            member.run("debconf-set-selections", "".join(f"roundcube-core roundcube/{key} {value}\n" for key, value in answers.items()))
            # dbconfig-common has no administrator's password. Where it needs one it goes on, and leaves the tables to us.
            member.run(f"""apt-get -qq update
                DEBIAN_FRONTEND=noninteractive PATH=$PATH:/sbin:/bin apt-get -qq install --no-install-recommends {packages}
                sed -i 's/^# *Alias/Alias/' /etc/roundcube/apache.conf
                echo "\\$config['session_lifetime'] = 600;" >>/etc/roundcube/config.inc.php
                systemctl enable apache2; systemctl restart apache2""")
        if self.site.sql("select count(*) from information_schema.tables where table_name = 'session'") == ["0"]:
            schema = self.members[0].run(f"cat /usr/share/dbconfig-common/data/roundcube/install/{ENGINE}")
            self.site.sql("set role roundcube;" * (ENGINE == "pgsql") + schema)
        self.site.nginx(self.balancer, self.members, 80)

    def users(self) -> Users:
        return Visitor(self.balancer)

    def rows(self) -> list[str]:
        return self.site.sql("select sess_id from session")

    def running(self, member: Host) -> str:
        assert "rcmloginuser" in member.run("curl -sf 127.0.0.1/roundcube/")
        return member.run("dpkg-query -W -f '${Version}' roundcube-core")

    def truth(self) -> dict[str, Any]:
        return {
            **truth.of_database(self.site, self.members),
            **truth.of_nginx(self.balancer, self.members, 80),
            "parameters.service.units": ["apache2.service"],
            "parameters.release.kind": "deb",
            "parameters.release.packages": truth.AnyOrder(PACKAGES),
            "parameters.upgrade.command": ["dbconfig-common", "roundcube"],
            "parameters.upgrade.files": truth.AnyOrder(["/etc/roundcube/debian-db.php", "/etc/dbconfig-common/roundcube.conf"]),
            "parameters.upgrade.user": "root",
            "parameters.ready.http": "http://127.0.0.1:80/roundcube/",
        }


PRODUCT = Roundcube
