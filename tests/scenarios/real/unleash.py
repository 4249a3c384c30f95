"""Unleash from npm, started by the vendor's server.js under Debian's Node.js on two hosts; PostgreSQL and nginx on a third."""

import http.client
import json
from pathlib import Path
from typing import Any

from existing.hosts import Host, shell
from existing.site import PASSWORD, Users

from . import downloads, truth
from .product import Product
from .traffic import EDITED, Reviser

ROOT, PORT, TOKEN = "/opt/unleash", 4242, "*:*.0123456789abcdef"
SERVER = """const unleash = require('unleash-server');

unleash.start({
  db: {
    ssl: false,
    host: '%s',
    port: 5432,
    database: 'unleash',
    user: 'unleash',
    password: '%s',
  },
  server: {
    port: 4242,
  },
});
"""
SERVICE = f"""[Unit]
After=network.target
[Service]
User=unleash
WorkingDirectory={ROOT}
Environment=NODE_ENV=production CHECK_VERSION=false SEND_TELEMETRY=false INIT_ADMIN_API_TOKENS={TOKEN}
ExecStart=/usr/bin/node server.js
Restart=on-failure
[Install]
WantedBy=multi-user.target
"""
NPM = "ignore-scripts=true\naudit=false\nfund=false\nupdate-notifier=false\n"


class Developer(Reviser):
    # An installation may have 5,000 flags.
    PAUSE, STORED = 0.5, "201"
    FLAGS = "/api/admin/projects/default/features"
    headers = {"Authorization": TOKEN}

    def send(self, connection: http.client.HTTPConnection, name: str) -> str:
        connection.request("POST", self.FLAGS, json.dumps({"name": name}), self.headers | {"Content-Type": "application/json"})
        return str(connection.getresponse().status)

    def edit(self, name: str) -> None:
        self.api("PUT", f"{self.FLAGS}/{name}", {"name": name, "description": EDITED})

    def delete(self, name: str) -> None:
        self.api("DELETE", f"{self.FLAGS}/{name}")
        self.api("DELETE", f"/api/admin/archive/{name}")

    def read(self) -> dict[str, Any]:
        return {flag["name"]: flag for flag in self.api("GET", self.FLAGS)["features"]}


class Unleash(Product):
    OLD, NEW, UNIT = "6.4.1", "6.10.1", "unleash"
    WRITES = "features"
    SCHEMA = "select count(*) from migrations"
    # The first three migrations commit, and the fourth fails.
    OBSTACLE = (
        """set role unleash;
        create function refuse() returns trigger language plpgsql as $$ begin
            if (select count(*) from migrations) >= tg_argv[0]::int then raise 'obstacle'; end if; return new; end $$;
        select format('create trigger refuse before insert on migrations for each row execute function refuse(%s)', count(*) + 3)
        from migrations \\gexec""",
        "drop function refuse cascade",
    )

    @classmethod
    def download(cls, directory: Path) -> None:
        downloads.debs(directory, "debs", "nodejs/bookworm")
        # Debian's npm comes in some hundred packages. The cache stands in for the registry, and so has to hold the new release too.
        # npm chooses dependencies by the version of Node.js, so it is told the hosts'.
        node = next((directory / "debs").glob("nodejs_*")).name.split("_")[1].split("+")[0]
        (directory / "version.js").write_text(f"Object.defineProperty(process, 'version', {{ value: 'v{node}' }})")
        settings = " ".join(f"--{setting}" for setting in NPM.split())
        npm = f"node --require {directory}/version.js {directory}/npm/bin/npm-cli.js --cache {directory}/cache {settings}"
        shell(f"""cd {directory}; mkdir npm unleash; npm config get registry >registry
            tar -xzf "$(npm pack --silent --cache cache npm@10)" -C npm --strip-components=1
            cd unleash; {npm} init --yes; {npm} install unleash-server@{cls.OLD} --save
            cp -a . ../new; cd ../new; {npm} install unleash-server@{cls.NEW}; cd ..; rm -r new""")

    def install(self) -> None:
        *self.members, self.balancer = self.site.boot("w1", "w2", "db")
        self.site.postgres(self.balancer, "unleash")
        registry = (self.cached / "registry").read_text()
        for member in self.members:
            downloads.install_debs(member, f"{self.downloads}/debs")
            member.run(f"""ln -s {self.downloads}/npm/bin/npm-cli.js /usr/local/bin/npm; useradd --system --create-home unleash
                cp -a {self.downloads}/unleash {ROOT}; cp -a {self.downloads}/cache /home/unleash/.npm""")
            member.write("/home/unleash/.npmrc", f"{NPM}offline=true\nregistry={registry}")
            member.write(f"{ROOT}/server.js", SERVER % (self.balancer.address, PASSWORD), "600")
            member.write("/etc/systemd/system/unleash.service", SERVICE)
            member.run(f"chown -R unleash: {ROOT} /home/unleash; systemctl enable --now unleash")
            # The first one creates the schema.
            member.wait(f"curl -sf 127.0.0.1:{PORT}/health")
        self.site.nginx(self.balancer, self.members, PORT)

    def users(self) -> Users:
        return Developer(self.balancer)

    def rows(self) -> list[str]:
        return self.site.sql("select name from features")

    def running(self, member: Host) -> str:
        return str(json.loads(member.run(f"curl -sf -H 'Authorization: {TOKEN}' 127.0.0.1:{PORT}/api/admin/ui-config"))["version"])

    def truth(self) -> dict[str, Any]:
        return {
            **truth.of_database(self.site, self.members),
            **truth.of_nginx(self.balancer, self.members, PORT),
            "parameters.service.units": ["unleash.service"],
            "parameters.release.kind": "in-place",
            "parameters.release.path": ROOT,
            "parameters.upgrade.files": [f"{ROOT}/server.js"],
            "parameters.ready.http": f"http://{{member.host}}:{PORT}/health",
        }


PRODUCT = Unleash
