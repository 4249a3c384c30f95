"""WordPress from its archive, under nginx and php-fpm on two hosts that share the uploads; MariaDB and HAProxy on a third."""

import http.client
import xmlrpc.client
from pathlib import Path
from typing import Any

from existing.hosts import Host, shell
from existing.site import PASSWORD, Users

from . import downloads, truth
from .faults import NEVER_HEALTHY, Fault
from .product import Product
from .traffic import EDITED, Reviser

ROOT, AUTHOR = "/var/www/wordpress", ("author", "of-the-author")
CONFIG, UPLOADS = f"{ROOT}/wp-config.php", f"{ROOT}/wp-content/uploads"
NGINX = f"""server {{
    listen 80 default_server;
    root {ROOT};
    index index.php;
    location / {{ try_files $uri $uri/ /index.php?$args; }}
    location ~ \\.php$ {{
        include snippets/fastcgi-php.conf;
        fastcgi_pass unix:/run/php/php8.2-fpm.sock;
    }}
}}
"""
# What the form of wp-admin/install.php does.
INSTALL = """<?php define('WP_INSTALLING', true); define('WP_SITEURL', 'http://%s');
require 'wp-load.php'; require 'wp-admin/includes/upgrade.php';
wp_install('Test', '%s', 'author@example.test', false, '', '%s');"""
# These end wp-settings.php, which every request runs: PHP has no other start.
FAULTS = {
    Fault.EXITS: "if (PHP_SAPI != 'cli') update_option('last_start', microtime(), false);\n$strikes = true;\n",
    Fault.PAGES: "$strikes = $_SERVER['SCRIPT_NAME'] != '/wp-login.php';\n",
}
# A trial runs the unit's command, but not in the unit.
STRIKE = """if ($strikes && str_contains(file_get_contents('/proc/self/cgroup'), '/php8.2-fpm.service')) {
    syslog(LOG_ERR, '%s');
    http_response_code(500);
    exit(1);
}
"""


def migration(root: str) -> list[str]:
    """Runs the page that the vendor has you open."""
    return ["php", "-r", f"$_GET['step'] = 'upgrade_db'; require '{root}/wp-admin/upgrade.php';"]


class Author(Reviser):
    """Adds files to the media library."""

    PAUSE = 1.0

    def send(self, connection: http.client.HTTPConnection, name: str) -> str:
        upload = {"name": f"{name}.txt", "type": "text/plain", "bits": xmlrpc.client.Binary(name.encode())}
        connection.request("POST", "/xmlrpc.php", xmlrpc.client.dumps((1, *AUTHOR, upload), "wp.uploadFile"))
        answer = connection.getresponse()
        text = answer.read().decode()
        # An error has status 200 too.
        return self.STORED if "attachment_id" in text else f"{answer.status}: {text[:300]}"

    def call(self, method: str, *arguments: Any) -> Any:
        with xmlrpc.client.ServerProxy(f"http://{self.address}/xmlrpc.php") as server:
            return getattr(server, method)(1, *AUTHOR, *arguments)

    def edit(self, name: str) -> None:
        assert self.call("wp.editPost", int(self.read()[name]["attachment_id"]), {"post_excerpt": EDITED})

    def delete(self, name: str) -> None:
        assert self.call("wp.deletePost", int(self.read()[name]["attachment_id"]))

    def read(self) -> dict[str, Any]:
        return {item["title"].split(".")[0]: item for item in self.call("wp.getMediaLibrary", {"number": 100_000})}


class WordPress(Product):
    # Debian's pool keeps only the newest patch release, so `download` notes which those are.
    OLD, NEW, UNIT, RECOGNISED = "6.1", "6.8", "php8.2-fpm", False
    WRITES, KEEPS_ALL = "wp_posts", True
    SCHEMA = "select option_value from wp_options where option_name = 'db_version'"
    PAGE = "/"
    # Only the script exits, and php-fpm stays.
    ON_EXIT = NEVER_HEALTHY
    # WordPress ignores the errors of its migration's statements. But on a public site its last step crashes if this option is a list.
    OBSTACLE = (
        "update wp_options set option_value = if(option_name = 'ping_sites', 'a:0:{}', '1') where option_name in ('ping_sites', 'blog_public')",
        "update wp_options set option_value = if(option_name = 'ping_sites', '', '0') where option_name in ('ping_sites', 'blog_public')",
    )

    @classmethod
    def download(cls, directory: Path) -> None:
        downloads.debs(directory, "database", "mariadb-server")
        downloads.debs(directory, "php", "php-fpm", "php-mysql", "php-xml", "mariadb-client")
        cls.download_archives(directory)

    @classmethod
    def download_archives(cls, directory: Path) -> None:
        for version, suite in [(cls.OLD, "bookworm"), (cls.NEW, "trixie")]:
            shell(f"""mirror=$(tests/system/scripts/mirror.sh); cd {directory}; mkdir unpacked
                file=$(curl -sSf $mirror/dists/{suite}/main/source/Sources.xz | xz -d | grep -o 'wordpress_{version}[^ ]*orig.tar.xz' | sed -n 1p)
                curl -sSf $mirror/pool/main/w/wordpress/$file | tar -xJ -C unpacked
                tar -czf wordpress-{version}.tar.gz -C $(dirname $(find unpacked -name wp-load.php)) --transform 's/^\\./wordpress/S' .
                rm -r unpacked""")

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.OLD, self.NEW = (self.patch_release(series) for series in [self.OLD, self.NEW])

    def patch_release(self, series: str) -> str:
        version = shell(f"tar -xzOf {self.cached}/wordpress-{series}.tar.gz wordpress/wp-includes/version.php").split("$wp_version = '")[1]
        version = version.split("'")[0]
        shell(f"ln {self.cached}/wordpress-{series}.tar.gz {self.site.shared}/wordpress-{version}.tar.gz")
        return version

    def install(self) -> None:
        *self.members, self.balancer = self.site.boot("w1", "w2", "db")
        downloads.install_debs(self.balancer, f"{self.downloads}/database")
        self.site.mariadb(self.balancer, "wordpress")
        login = {"database_name_here": "wordpress", "username_here": "wordpress", "password_here": PASSWORD, "localhost": self.balancer.address}
        edits = "; ".join(f"s/{sample}/{value}/" for sample, value in login.items())
        for member in self.members:
            downloads.install_debs(member, f"{self.downloads}/php")
            member.write("/etc/nginx/sites-available/default", NGINX)
            member.run(f"""tar -xzf /mnt/shared/wordpress-{self.OLD}.tar.gz -C /var/www
                sed '{edits}' {ROOT}/wp-config-sample.php >{CONFIG}; chmod 640 {CONFIG}
                mkdir -p {UPLOADS} /mnt/shared/uploads; mount --bind /mnt/shared/uploads {UPLOADS}; chown -R www-data: {ROOT}
                systemctl enable --now php8.2-fpm nginx""")
        self.members[0].run(f"cd {ROOT}; runuser -u www-data php", INSTALL % (self.balancer.address, *AUTHOR))
        self.site.haproxy(self.balancer, self.members, 80, "option httpchk GET /wp-login.php")

    def users(self) -> Users:
        return Author(self.balancer)

    def rows(self) -> list[str]:
        return self.site.sql("select substring_index(post_title, '.', 1) from wp_posts")

    def files(self) -> list[str]:
        return self.members[0].run(f"grep -rh '' {UPLOADS}").splitlines()

    def running(self, member: Host) -> str:
        return member.run("curl -sf '127.0.0.1/wp-links-opml.php' | grep -oP 'WordPress/\\K[0-9.]+'")

    def truth(self) -> dict[str, Any]:
        return {
            **truth.of_database(self.site, self.members),
            **truth.of_haproxy(self.balancer, self.members),
            "parameters.service.units": ["php8.2-fpm.service", "nginx.service"],
            "parameters.release.kind": "in-place",
            "parameters.release.path": ROOT,
            "parameters.release.data": truth.OneOf([UPLOADS], ["wp-content/uploads"]),
            "parameters.upgrade.files": [CONFIG],
            "parameters.upgrade.user": "www-data",
            "parameters.ready.http": truth.OneOf("http://{member.host}:80/wp-login.php", "http://{member.host}/wp-login.php"),
        }

    def answers(self) -> dict[str, Any]:
        return {
            "parameters.release.install": ["tar", "-xzf", "/mnt/shared/wordpress-{version}.tar.gz", "-C", ROOT, "--strip-components=1"],
            "parameters.version.command": ["grep", "^.wp_version", f"{ROOT}/wp-includes/version.php"],
            "parameters.upgrade.command": migration(ROOT),
        }

    def build_faulty(self, fault: Fault, version: str) -> bool:
        shell(
            f"""tar -xzf wordpress-{self.NEW}.tar.gz; sed -i "s/'{self.NEW}'/'{version}'/" wordpress/wp-includes/version.php
            cat >>wordpress/wp-settings.php; tar -c wordpress | gzip -1 >wordpress-{version}.tar.gz; rm -r wordpress""",
            cwd=self.site.shared,
            input=FAULTS[fault] + STRIKE % fault.mark,
        )
        return True


PRODUCT = WordPress
