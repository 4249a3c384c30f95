"""Debian's Zabbix, from bookworm to its backports: server in its own HA mode and PHP front end on two hosts; MariaDB and HAProxy on a third."""

import hashlib
import http.client
import json
import threading
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from existing.hosts import NET, Host, shell
from existing.site import PASSWORD, Users

from . import downloads, truth
from .product import Product
from .traffic import EDITED, Reviser

PACKAGES = ["zabbix-frontend-php", "zabbix-server-mysql"]
APACHE = ["apache2", "libapache2-mod-php", "php-mysql", "mariadb-client"]
API, TOKEN = "/zabbix/api_jsonrpc.php", "0123456789abcdef" * 4
SERVER, FRONT_END = "/etc/zabbix/zabbix_server.conf", "/etc/zabbix/zabbix.conf.php"

# The tables that get their stock rows. The 35 MB of templates would add minutes to each backup, trial and restore.
SETTINGS = "config|config_autoreg_tls|expressions|globalmacro|graph_theme|hstgrp|media_type|regexps|role|role_rule|scripts|users|users_groups|usrgrp"


def call(method: str, parameters: dict[str, Any], **more: str) -> str:
    return json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": parameters, **more})


class Operator(Reviser):
    """Adds hosts, which fires triggers that the migration creates."""

    PAUSE = 0.5

    def send(self, connection: http.client.HTTPConnection, name: str) -> str:
        body = call("host.create", {"host": name, "groups": [{"groupid": "2"}]}, auth=TOKEN)
        connection.request("POST", API, body, {"Content-Type": "application/json-rpc"})
        answer = connection.getresponse()
        text = answer.read().decode()
        # An error has status 200 too.
        return self.STORED if '"hostids"' in text else f"{answer.status}: {text[:200]}"

    def result(self, method: str, parameters: Any) -> Any:
        answer = self.api("POST", API, json.loads(call(method, parameters, auth=TOKEN)))
        assert "result" in answer, answer
        return answer["result"]

    def edit(self, name: str) -> None:
        self.result("host.update", {"hostid": self.read()[name]["hostid"], "description": EDITED})

    def delete(self, name: str) -> None:
        self.result("host.delete", [self.read()[name]["hostid"]])

    def read(self) -> dict[str, Any]:
        return {host["host"]: host for host in self.result("host.get", {"output": ["hostid", "host", "description"]})}


class Mirror(SimpleHTTPRequestHandler):
    def log_message(self, *_: Any) -> None:
        pass


class Zabbix(Product):
    OLD, NEW, UNIT = "6.0.14+dfsg-1+b1", "7.0.9+dfsg-1-bpo12+1", "zabbix-server"
    WRITES = "hosts"
    SCHEMA = "select mandatory from dbversion"
    # A table that 6.4 adds, after some hundred other patches.
    OBSTACLE = ("create table user_scim_group (obstacle int primary key)", "drop table user_scim_group")

    @classmethod
    def download(cls, directory: Path) -> None:
        downloads.on_this_machine("apt-utils")
        downloads.debs(directory, "database", "mariadb-server")
        downloads.debs(directory, "bookworm", *PACKAGES, *APACHE)
        apt = f"apt-get -qq -o Dir::Etc::SourceList={directory}/sources -o Dir::Etc::SourceParts=- -o Dir::State::Lists={directory}/lists"
        apt += f" -o Dir::Cache={directory}/cache"
        shell(f"""mirror=$(tests/system/scripts/mirror.sh); cd {directory}; mkdir -p lists/partial cache bookworm-backports
            echo deb $mirror bookworm-backports main >sources; {apt} update
            (cd bookworm-backports; {apt} download {" ".join(f"{name}/bookworm-backports" for name in PACKAGES)})
            (cd bookworm; apt-get -qq download libevent-{{core,extra,pthreads}}-2.1-7)
            rm -r sources lists cache bookworm/partial
            for file in bookworm*/*%3a*; do mv "$file" "${{file/\\%3a/.}}"; done
            for suite in bookworm bookworm-backports; do
                (cd $suite; apt-ftparchive packages . >Packages; apt-ftparchive -o APT::FTPArchive::Release::Suite=$suite release . >../Release)
                mv Release $suite
            done
            sed -i '1i NotAutomatic: yes\\nButAutomaticUpgrades: yes' bookworm-backports/Release""")

    def install(self) -> None:
        site = self.site
        *self.members, self.balancer = site.boot("w1", "w2", "db")
        mirror = ThreadingHTTPServer((f"{NET}.1", 8000), partial(Mirror, directory=str(self.cached)))
        threading.Thread(target=mirror.serve_forever, daemon=True).start()
        downloads.install_debs(self.balancer, f"{self.downloads}/database")
        site.mariadb(self.balancer, "zabbix", "character set utf8mb4 collate utf8mb4_bin")
        sources = "".join(f"deb [trusted=yes] http://{NET}.1:8000/{suite} ./\n" for suite in ["bookworm", "bookworm-backports"])
        for member in self.members:
            member.write("/etc/apt/sources.list", sources)
            member.run(f"""apt-get -qq update
                DEBIAN_FRONTEND=noninteractive PATH=$PATH:/sbin:/bin apt-get -qq install --no-install-recommends {" ".join(PACKAGES + APACHE)}""")
        self.create_schema()
        for member in self.members:
            self.configure(member)
        site.haproxy(self.balancer, self.members, 80, "option httpchk GET /zabbix/index.php", "http-check expect string password")

    def create_schema(self) -> None:
        self.members[0].run(f"""cd /usr/share/zabbix-server-mysql
            (zcat schema.sql.gz images.sql.gz; zgrep -aE '^INSERT INTO .({SETTINGS}). ' data.sql.gz) |
            mariadb --host {self.balancer.address} --user zabbix --password={PASSWORD} zabbix""")
        digest = hashlib.sha512(TOKEN.encode()).hexdigest()
        self.site.sql(f"insert into token (tokenid, name, description, userid, token) values (1, 'test', '', 1, '{digest}')")

    def configure(self, member: Host) -> None:
        database = self.balancer.address
        # 6.0.14 is older than Debian's MariaDB.
        settings = {"DBHost": database, "DBPassword": PASSWORD, "AllowUnsupportedDBVersions": "1"}
        settings |= {"HANodeName": member.name, "NodeAddress": member.address}
        member.run(f"cat >>{SERVER}", "".join(f"{key}={value}\n" for key, value in settings.items()))
        # As the front end's setup page writes it.
        login = {"TYPE": "MYSQL", "SERVER": database, "PORT": "0", "DATABASE": "zabbix", "USER": "zabbix", "PASSWORD": PASSWORD}
        lines = [f"$DB['{key}']\t\t\t= '{value}';" for key, value in login.items()]
        member.write(FRONT_END, "\n".join(["<?php", *lines, "$DB['DOUBLE_IEEE754']\t= true;", ""]), "640")
        member.run(f"""chgrp www-data {FRONT_END}; a2enconf zabbix-frontend-php
            systemctl enable apache2 zabbix-server; systemctl restart apache2 zabbix-server""")

    def users(self) -> Users:
        return Operator(self.balancer)

    def rows(self) -> list[str]:
        return self.site.sql("select host from hosts")

    def running(self, member: Host) -> str:
        answer = member.run(f"curl -sf -H 'Content-Type: application/json-rpc' --data @- 127.0.0.1{API}", call("apiinfo.version", {}))
        front_end = json.loads(answer)["result"]
        server = member.run("/proc/$(systemctl show --property MainPID --value zabbix-server)/exe --version").split()[2]
        assert front_end == server, (front_end, server)
        # One is active (3), and the other stands by (0).
        assert sorted(self.site.sql("select status from ha_node where name <> ''")) == ["0", "3"]
        return next((version for version in [self.OLD, self.NEW] if version.startswith(f"{server}+")), server)

    def obstruct(self) -> None:
        # The rollback has kept the upgraded database. With both, MariaDB's default of 400 blocks the next upgrade (LK5228).
        self.site.sql("set global table_definition_cache = 2000")
        super().obstruct()

    def truth(self) -> dict[str, Any]:
        return {
            **truth.of_database(self.site, self.members),
            **truth.of_haproxy(self.balancer, self.members),
            "parameters.service.units": ["zabbix-server.service", "apache2.service"],
            "parameters.release.kind": "deb",
            "parameters.release.packages": truth.AnyOrder(PACKAGES),
            "parameters.upgrade.files": truth.AnyOrder([SERVER, FRONT_END]),
            "parameters.ready.http": truth.OneOf("http://{member.host}:80/zabbix/index.php", "http://{member.host}/zabbix/index.php"),
            "parameters.ready.contains": "password",
        }


PRODUCT = Zabbix
