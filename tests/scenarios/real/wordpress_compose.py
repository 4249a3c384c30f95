"""WordPress as a Compose project on two hosts that share the uploads; on a third, MariaDB as a Compose service, and nginx."""

from pathlib import Path
from typing import Any

from existing import docker
from existing.docker import DockerHost, Project
from existing.hosts import Host
from existing.site import PASSWORD

from . import truth
from .compose import Compose
from .wordpress import AUTHOR, INSTALL, WordPress, migration

ROOT, UPLOADS, ROOT_PASSWORD = "/usr/src/wordpress", "/mnt/shared/uploads", f"root-{PASSWORD}"
# The image declares /var/www/html as a volume, so that is an anonymous one.
MARKER = "/var/www/html/marker"
WEB = f"""services:
  wordpress:
    image: localhost/wordpress:${{WORDPRESS_TAG}}
    restart: always
    ports:
      - 80:80
    environment:
      WORDPRESS_DB_HOST: ${{DB_HOST}}
      WORDPRESS_DB_USER: wordpress
      WORDPRESS_DB_PASSWORD: ${{DB_PASSWORD}}
      WORDPRESS_DB_NAME: wordpress
    volumes:
      - {UPLOADS}:{ROOT}/wp-content/uploads
"""
DATABASE = f"""services:
  db:
    image: localhost/mariadb:10.11
    restart: always
    ports:
      - 3306:3306
    environment:
      MARIADB_ROOT_PASSWORD: {ROOT_PASSWORD}
      MARIADB_DATABASE: wordpress
      MARIADB_USER: wordpress
      MARIADB_PASSWORD: {PASSWORD}
    volumes:
      - db:/var/lib/mysql
volumes:
  db:
"""
# The migration notes the new version after it has changed the tables. The wait is longer than the daemon's for a container to stop.
HOLD = "create definer = wordpress trigger hold before update on wp_options for each row set @held = if(new.option_name = 'db_version', sleep(30), 0)"


class WordPressCompose(Compose, WordPress):
    APPLICATION, PHASES = "wordpress", ["failed migration", "daemon restarted", "upgrade", "rollback", "member missed the upgrade"]

    @classmethod
    def download(cls, directory: Path) -> None:
        cls.download_archives(directory)
        docker.download(directory.parents[1], "wordpress", "mariadb")

    def install(self) -> None:
        site = self.site
        *self.members, self.balancer = site.boot("w1", "w2", "db", kind=DockerHost)
        docker.pull(site, site.hosts, "mariadb", "10.11")
        archives = {tag: site.shared / f"wordpress-{tag}.tar.gz" for tag in [self.OLD, self.NEW]}
        self.images = {tag: docker.pull(site, self.members, "wordpress", tag, archive) for tag, archive in archives.items()}
        database = Project(self.balancer, "mariadb", lambda _: {"compose.yaml": DATABASE}, self.OLD)
        self.balancer.run(f"install -d -o www-data -g www-data {UPLOADS}")
        self.web = [Project(member, "wordpress", self.project_files, self.OLD) for member in self.members]
        self.projects = [*self.web, database]
        site.engine, site.server, site.database = "mariadb", self.balancer, "wordpress"
        site.client = database.command(f"exec -T -e MYSQL_PWD={ROOT_PASSWORD} db mariadb --batch --skip-column-names")
        self.balancer.wait(f"{site.client} --execute 'select 1'")
        self.web[0].compose("exec -T --user www-data wordpress php", INSTALL % (self.balancer.address, *AUTHOR))
        for project in self.web:
            project.compose(f"exec -T wordpress tee {MARKER}", project.host.name)
        site.nginx(self.balancer, self.members, 80)

    def project_files(self, version: str) -> dict[str, str]:
        settings = f"# First installed: {self.OLD}\nWORDPRESS_TAG={version}\nDB_HOST={self.balancer.address}\nDB_PASSWORD={PASSWORD}\n"
        return {"compose.yaml": WEB, ".env": settings}

    def files(self) -> list[str]:
        return self.members[0].run(f"grep -rh '' {UPLOADS}").splitlines()

    def truth(self) -> dict[str, Any]:
        return {
            **truth.of_database(self.site, self.members),
            **truth.of_nginx(self.balancer, self.members, 80),
            **self.truth_of_project(),
            "databases.main.application": truth.OneOf("wordpress", ["wordpress"]),
            "databases.main.client_image": "localhost/mariadb:10.11",
            "databases.main.infrastructure": [{"login": "root"}],
            "database.service": "db.mariadb.compose",
            "parameters.ready.http": truth.OneOf(*(f"http://{{member.host}}{port}/{page}" for page in ["wp-login.php", ""] for port in [":80", ""])),
        }

    def answers(self) -> dict[str, Any]:
        return {"parameters.upgrade.command": migration(ROOT)}

    def hold_migration(self) -> None:
        self.site.sql(HOLD)

    def migrating(self) -> Host:
        # Without a database, so that this session is not one of the application's.
        query = "select id from information_schema.processlist where state = 'User sleep' and db = 'wordpress'"
        assert self.balancer.run(self.site.client, query)
        # Inside a trigger, the server does not tell where a session comes from.
        members = [member for member in self.members if member.run("docker ps --quiet --filter label=com.docker.compose.oneoff=True")]
        assert members
        return members[0]

    def pruned(self) -> None:
        # The members have lost the client programs, and there is no registry. That must show while users are still served.
        self.site.type("lockkeeper rollback --reason test --yes --follow", 3)
        self.verify(self.NEW)
        docker.pull(self.site, self.members, "mariadb", "10.11")

    def clear_hold(self) -> None:
        self.site.sql("drop trigger if exists hold")

    def verify(self, version: str) -> None:
        super().verify(version)
        for project in self.web:
            if project.host in self.members:
                assert project.compose(f"exec -T wordpress cat {MARKER}") == project.host.name


PRODUCT = WordPressCompose
