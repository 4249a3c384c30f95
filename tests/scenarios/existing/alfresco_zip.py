"""Three Alfresco stand-ins that are installed from the distribution zip, with their content on a share that squashes root."""

import json
import zipfile
from pathlib import Path

from .alfresco import (
    HOTFIX,
    KEYSTORE,
    LIBRARIES,
    NEW,
    NO_SCAN,
    OLD,
    SERVER_XML,
    TESTS,
    TOMCAT,
    is_whole,
    prepare,
    serves,
    set_up,
    settings,
    unit,
    upgrade,
)
from .hosts import Host, shell
from .site import Site

CLASSES = "tomcat/shared/classes"
PROPERTIES = f"{CLASSES}/alfresco-global.properties"
OVERRIDE = f"{CLASSES}/alfresco/web-extension/share-config-custom.xml"
MULTI_TENANCY = f"{CLASSES}/alfresco/extension/mt/mt-context.xml"
MEDIA = "/mnt/shared/media"


def override(version: str, colour: str) -> str:
    """The vendor changes its first setting with each release, and the site has changed the last."""
    return f"<alfresco-config>\n<since>{version}</since>\n<a/>\n<b/>\n<c/>\n<colour>{colour}</colour>\n</alfresco-config>\n"


def write_zip(path: Path, files: dict[str, str | bytes]) -> bytes:
    with zipfile.ZipFile(path, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, content in files.items():
            archive.writestr(name, content)
    return path.read_bytes()


def amp(path: Path, module: str, more: str = "") -> bytes:
    jar = write_zip(path, {f"{module}.txt": module})
    return write_zip(path, {"module.properties": f"module.id={module}\nmodule.version=1.0\n{more}", f"lib/{module}.jar": jar})


def build_media(site: Site) -> None:
    """The zips have the layout of the vendor's assembly descriptor. The site's AMP needs the vendor's, and sorts before it."""
    media, tool = site.shared / "media", site.run / "tool"
    shell(f"""mkdir -p {media}/additions {tool}; javac -d {tool} {TESTS}/standins/alfresco/ModuleTool.java
        jar cfe {tool}.jar ModuleTool -C {tool} .""")
    amp(media / "additions/acme.amp", "acme", "module.depends.alfresco-share-services=*\n")
    for version in (OLD, NEW, HOTFIX):
        files = {
            "amps/alfresco-share-services.amp": amp(site.run / "vendor.amp", "alfresco-share-services"),
            "bin/alfresco-mmt.jar": tool.with_suffix(".jar").read_bytes(),
            "web-server/webapps/alfresco.war": (site.shared / f"alfresco-{version}.war").read_bytes(),
            "web-server/shared/classes/alfresco/extension/custom-log4j2.properties.sample": f"# {version}\n",
            OVERRIDE.replace("tomcat", "web-server"): override(version, "blue"),
        }
        write_zip(media / f"alfresco-content-services-distribution-{version}.zip", files)


def install(member: Host, db: Host) -> None:
    """By the vendor's guide."""
    home = f"/opt/alfresco/{OLD}"
    member.run(f"""ln -s {TOMCAT}/java/bin/java /usr/local/bin; mkdir -p {home}/tomcat/{{logs,temp,work}}; cd {home}
        python3 -m zipfile -e {MEDIA}/alfresco-content-services-distribution-{OLD}.zip .
        cp -r {TOMCAT}/home/. web-server/. tomcat; rm -r web-server; cp {MEDIA}/additions/acme.amp amps
        for amp in alfresco-share-services acme; do java -jar bin/alfresco-mmt.jar install amps/$amp.amp tomcat/webapps/alfresco.war; done""")
    member.write(f"{home}/{PROPERTIES}", settings(db, f"/mnt/shared/content/{OLD}/alf_data"), "640")
    member.write(f"{home}/{OVERRIDE}", override(OLD, "green"))
    member.write(f"{home}/{MULTI_TENANCY}", "<beans/>\n")
    member.write(f"{home}/tomcat/conf/server.xml", SERVER_XML.replace('name="Catalina" default', f'name="Catalina" jvmRoute="{member.name}" default'))
    member.write(f"{home}/tomcat/conf/catalina.properties", f"common.loader={LIBRARIES}\nshared.loader=${{catalina.base}}/shared/classes\n{NO_SCAN}")
    current = "/opt/alfresco/current/tomcat"
    environment = f'Environment=JAVA_HOME={TOMCAT}/java CATALINA_HOME={current} CATALINA_BASE={current} CATALINA_PID=/run/alfresco/pid "{KEYSTORE}"'
    member.write("/etc/systemd/system/alfresco.service", unit(f"{current}/bin/catalina.sh", f"{environment}\nRuntimeDirectory=alfresco"))
    member.run(f"chown -R alfresco: {home}; ln -s {OLD} /opt/alfresco/current; systemctl enable --now alfresco")
    serves([member], OLD)


def is_assembled(member: Host, version: str) -> None:
    home = "/opt/alfresco/current"
    assert member.run(f"cat {home}/{OVERRIDE}") == override(version, "green").strip()
    assert member.run(f"ls {home}/tomcat/webapps/alfresco/WEB-INF/lib").split() == ["acme.jar", "alfresco-share-services.jar"]
    assert member.run(f"stat -c '%U %a' {home}/{PROPERTIES}; find {home}/ ! -user alfresco") == "alfresco 640"
    member.run(f"""grep -q 'jvmRoute="{member.name}"' {home}/tomcat/conf/server.xml; test ! -e {home}/{MULTI_TENANCY}
        ls /opt/alfresco/.{NEW}.lockkeeper-replaced/*/{{{MULTI_TENANCY},{OVERRIDE}}}""")


def blocked(site: Site) -> list[str]:
    findings = json.loads(site.type(f"lockkeeper check --to {NEW} --json", 3))["findings"]
    return [found["code"] for found in findings if found["verdict"] == "blocked"]


def roll_out(site: Site, export: Path) -> None:
    members, db = prepare(site, "n1", "n2", "n3")
    build_media(site)
    for member in members:
        install(member, db)
    members[0].run("if ls /mnt/shared/content/*/; then exit 1; fi")
    set_up(site, "alfresco.toml", "alfresco")

    site.type(r"""sed 's|new = "/mnt/shared/content|new = "/opt|' cluster.toml | lockkeeper cluster apply -""")
    assert blocked(site) == ["LK8030"]
    site.type("lockkeeper cluster apply cluster.toml")

    # The trial does without systemd, so only the check can find that it would not start the migration.
    members[1].run("mv /usr/bin/systemd-run /srv")
    assert blocked(site) == ["LK5004"]
    members[1].run("mv /srv/systemd-run /usr/bin")

    # The new installation gets this setting of the old one, and is built again once it is gone.
    for member in members:
        member.run(f"echo standin.patch_fail=patch.addUnmovableAspect >>/opt/alfresco/{OLD}/{PROPERTIES}")
    tried = json.loads(site.type(f"lockkeeper trial --to {NEW} --json", 3))
    assert tried["trials"]["main"]["end"]["verdict"] == "failed", tried
    assert "Failed to apply patch" in site.type("lockkeeper trial --output")
    for member in members:
        member.run(f"sed -i /patch_fail/d /opt/alfresco/{OLD}/{PROPERTIES}")
    site.type(f"lockkeeper trial --to {NEW}")

    # After the trial, somebody makes a view that keeps the last script from dropping its table.
    site.sql("set role alfresco; create view obstacle as select * from alf_server")
    assert upgrade(site, NEW, 4) == "rolled-back"
    serves(members, OLD)
    is_whole(site, export / f"{OLD}/alf_data")
    site.sql("drop view obstacle")

    # Without a trial, the members are compared with the first.
    for version, options in [(NEW, ""), (HOTFIX, "--no-trial")]:
        assert upgrade(site, f"{version} {options}") == "completed"
        serves(members, version)
        is_whole(site, export / f"{version}/alf_data")
        for member in members:
            is_assembled(member, version)


def from_zip(site: Site) -> None:
    export, share = site.run / "export", site.shared / "content"
    shell(f"install -d -o 33000 -g 33000 -m 750 {export}; mkdir {share}")
    shell(f"/usr/bin/python3 -B {TESTS}/standins/common/nfs_export.py {export} {share}")
    try:
        roll_out(site, export)
    finally:
        shell(f"umount --lazy {share}")
