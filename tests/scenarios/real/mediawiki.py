"""Debian's MediaWiki, from bookworm to trixie: Apache on two hosts that share the uploads, jobs by cron; MariaDB and nginx on a third."""

import base64
import http.client
import json
import threading
from http.cookies import SimpleCookie
from pathlib import Path
from typing import Any

from existing.hosts import Host, shell
from existing.site import PASSWORD, Users

from . import downloads, truth
from .product import Product

PACKAGES = ["mediawiki", "mediawiki-classes"]
APACHE = ["apache2", "libapache2-mod-php", "php", "php-cli", "php-mysql", "php-intl", "php-mbstring", "php-xml", "php-json", "mariadb-client", "cron"]
ROOT, CONFIG, API = "/var/lib/mediawiki", "/etc/mediawiki/LocalSettings.php", "/mediawiki/api.php"
ADMIN, ADMIN_PASSWORD = "Admin", "of-the-editor-1"
GIF = base64.b64decode("R0lGODlhAQABAIAAAAAAAP///yH5BAEAAAAALAAAAAABAAEAAAIBRAA7")
# Two hosts need their sessions in the database.
SETTINGS = """$wgEnableUploads = true;
$wgJobRunRate = 0;
$wgEnableEmail = false;
$wgMainCacheType = CACHE_DB;
$wgSessionCacheType = CACHE_DB;
"""


class Editor(Users):
    """Uploads images. It logs in whenever it has no session, since the migration deletes them all."""

    PAUSE = 2.0

    def __init__(self, balancer: Host) -> None:
        super().__init__(balancer)
        self.cookies: SimpleCookie = SimpleCookie()
        self.session = threading.Lock()

    def call(self, connection: http.client.HTTPConnection, file: bytes = b"", **fields: str) -> Any:
        parts = {f'name="{name}"': value.encode() for name, value in {"format": "json", **fields}.items()}
        if file:
            parts['name="file"; filename="a.gif"'] = file
        body = b"".join(f"--cut\r\nContent-Disposition: form-data; {name}\r\n\r\n".encode() + value + b"\r\n" for name, value in parts.items())
        cookies = "; ".join(f"{name}={cookie.value}" for name, cookie in self.cookies.items())
        connection.request("POST", API, body + b"--cut--\r\n", {"Content-Type": "multipart/form-data; boundary=cut", "Cookie": cookies})
        answer = connection.getresponse()
        text = answer.read().decode()
        for cookie in answer.headers.get_all("Set-Cookie", []):
            self.cookies.load(cookie)
        # An error has status 200 too.
        if answer.status != 200 or not text.startswith("{") or "error" in json.loads(text):
            raise http.client.HTTPException(f"{answer.status}: {text[:100]}")
        return json.loads(text)[fields["action"]]

    def token(self, connection: http.client.HTTPConnection, kind: str) -> str:
        return str(self.call(connection, action="query", meta="tokens", type=kind)["tokens"][f"{kind}token"])

    def send(self, connection: http.client.HTTPConnection, name: str) -> str:
        # Two logins at once would replace each other's session.
        with self.session:
            if (token := self.token(connection, "csrf")) == "+\\":
                self.call(connection, action="login", lgname=ADMIN, lgpassword=ADMIN_PASSWORD, lgtoken=self.token(connection, "login"))
                token = self.token(connection, "csrf")
        upload = self.call(connection, GIF + name.encode(), action="upload", filename=f"{name}.gif", ignorewarnings="1", token=token)
        return self.STORED if upload["result"] == "Success" else str(upload)


class MediaWiki(Product):
    # Debian's pool keeps only the newest patch releases, so `__init__` reads which those are.
    OLD, NEW, UNIT = "1.39", "1.43", "apache2"
    WRITES = "image"
    SCHEMA = "select count(*) from information_schema.tables where table_schema = database() and table_name = 'block_target'"
    # The migration creates this table together with block_target, after many other changes.
    OBSTACLE = ("create table block (obstacle int primary key)", "drop table block")

    @classmethod
    def download(cls, directory: Path) -> None:
        downloads.on_this_machine("apt-utils")
        downloads.debs(directory, "database", "mariadb-server")
        # The upgrade has to add php-gmp, which only the new release needs.
        downloads.debs(directory, "mirror", *PACKAGES, *APACHE, "php-gmp")
        apt = f"apt-get -qq -o Dir::Etc::SourceList={directory}/sources -o Dir::Etc::SourceParts=- -o Dir::State::Lists={directory}/lists"
        apt += f" -o Dir::Cache={directory}/cache"
        shell(f"""mirror=$(tests/system/scripts/mirror.sh); cd {directory}; mkdir -p lists/partial cache
            echo deb $mirror trixie main >sources; {apt} update
            (cd mirror; {apt} download {" ".join(PACKAGES)})
            rm -r sources lists cache mirror/partial; cd mirror
            for file in *%3a*; do mv "$file" "${{file/\\%3a/.}}"; done
            apt-ftparchive packages . >Packages""")

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        # As apt shows them, with epoch and tilde.
        self.OLD, self.NEW = (shell(f"dpkg-deb --field {self.cached}/mirror/mediawiki_1.{series}.*.deb Version") for series in [self.OLD, self.NEW])

    def install(self) -> None:
        *self.members, self.balancer = self.site.boot("w1", "w2", "db")
        downloads.install_debs(self.balancer, f"{self.downloads}/database")
        self.site.mariadb(self.balancer, "wiki")
        packages = " ".join([*APACHE, *(f"{name}={self.OLD}" for name in PACKAGES)])
        for member in self.members:
            member.write("/etc/apt/sources.list", f"deb [trusted=yes] copy:{self.downloads}/mirror ./\n")
            member.run(f"""apt-get -qq update
                DEBIAN_FRONTEND=noninteractive PATH=$PATH:/sbin:/bin apt-get -qq install --no-install-recommends {packages}
                cp -an {ROOT}/images /mnt/shared; mount --bind /mnt/shared/images {ROOT}/images""")
        first, address = self.members[0], self.balancer.address
        first.run(f"""php {ROOT}/maintenance/install.php --dbserver {address} --dbname wiki --dbuser wiki --dbpass {PASSWORD} \
            --server http://{address} --scriptpath /mediawiki --confpath /etc/mediawiki --pass {ADMIN_PASSWORD} Handbook {ADMIN}""")
        settings = first.run(f"cat {CONFIG}") + "\n" + SETTINGS
        for member in self.members:
            member.write(CONFIG, settings, "640")
            member.run(f"chgrp www-data {CONFIG}; systemctl enable apache2 cron; systemctl restart apache2 cron")
        first.write("/etc/cron.d/mediawiki", f"* * * * * www-data /usr/bin/php {ROOT}/maintenance/runJobs.php --maxtime=50 >/dev/null 2>&1\n")
        self.site.nginx(self.balancer, self.members, 80)

    def users(self) -> Users:
        return Editor(self.balancer)

    def rows(self) -> list[str]:
        return [name.removesuffix(".gif").lower() for name in self.site.sql("select img_name from image")]

    def files(self) -> list[str]:
        return [file.read_bytes().removeprefix(GIF).decode() for file in (self.site.shared / "images").glob("?/??/*.gif")]

    def running(self, member: Host) -> str:
        page = member.run("curl -sf 127.0.0.1/mediawiki/index.php/Main_Page")
        version = page.partition('name="generator" content="MediaWiki ')[2].partition('"')[0]
        assert version, page
        return next((package for package in [self.OLD, self.NEW] if package.startswith(f"1:{version}")), version)

    def truth(self) -> dict[str, Any]:
        return {
            **truth.of_database(self.site, self.members),
            **truth.of_nginx(self.balancer, self.members, 80),
            "parameters.service.units": ["apache2.service"],
            "parameters.release.kind": "deb",
            "parameters.release.packages": truth.AnyOrder(PACKAGES),
            "parameters.upgrade.files": truth.AnyOrder([f"{ROOT}/LocalSettings.php", CONFIG]),
            "parameters.upgrade.user": "www-data",
            # Without the product file, it guesses a page that redirects.
            "parameters.ready.status": 301,
        }


PRODUCT = MediaWiki
