"""Camunda 7 as a shared engine with its REST war in Debian's Tomcat, on two hosts; PostgreSQL and HAProxy on a third."""

import http.client
import json
from pathlib import Path
from typing import Any

from existing.hosts import Host, shell
from existing.site import PASSWORD, Users
from testkit import eventually

from . import downloads, truth
from .product import Product

BASE, SERVER, API = "/var/lib/tomcat10", "/etc/tomcat10/server.xml", "/engine-rest"
SCRIPT = "postgres_engine_7.22_to_7.23.sql"
LISTENER = '<Listener className="org.camunda.bpm.container.impl.tomcat.TomcatBpmPlatformBootstrap" />'
RESOURCE = """
    <Resource name="jdbc/ProcessEngine"
              auth="Container"
              type="javax.sql.DataSource"
              factory="org.apache.tomcat.jdbc.pool.DataSourceFactory"
              driverClassName="org.postgresql.Driver"
              url="jdbc:postgresql://%s:5432/camunda"
              defaultTransactionIsolation="READ_COMMITTED"
              username="camunda"
              password="%s"
              maxActive="20"
              maxIdle="20"
              minIdle="5" />"""
PLATFORM = """<bpm-platform xmlns="http://www.camunda.org/schema/1.0/BpmPlatform">
  <job-executor>
    <job-acquisition name="default" />
  </job-executor>
  <process-engine name="default">
    <job-acquisition>default</job-acquisition>
    <configuration>org.camunda.bpm.engine.impl.cfg.StandaloneProcessEngineConfiguration</configuration>
    <datasource>java:jdbc/ProcessEngine</datasource>
    <properties>
      <property name="history">full</property>
      <property name="databaseSchemaUpdate">true</property>
    </properties>
  </process-engine>
</bpm-platform>
"""
PROCESS = """<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL"
    xmlns:camunda="http://camunda.org/schema/1.0/bpmn" targetNamespace="shop">
  <process id="refund" isExecutable="true" camunda:historyTimeToLive="90">
    <startEvent id="asked" />
    <sequenceFlow id="next" sourceRef="asked" targetRef="decide" />
    <userTask id="decide" />
  </process>
</definitions>
"""


class Customer(Users):
    def send(self, connection: http.client.HTTPConnection, name: str) -> str:
        body = json.dumps({"businessKey": name})
        connection.request("POST", f"{API}/process-definition/key/refund/start", body, {"Content-Type": "application/json"})
        return str(connection.getresponse().status)


class Camunda(Product):
    OLD, NEW, UNIT = "7.22.0", "7.23.0", "tomcat10"
    WRITES = "act_hi_procinst"
    SCHEMA = "select max(version_) from act_ge_schema_log"
    # The last of the script's three statements adds this column.
    OBSTACLE = ("alter table act_ru_execution add proc_def_key_ varchar(255)", "alter table act_ru_execution drop proc_def_key_")

    @classmethod
    def download(cls, directory: Path) -> None:
        downloads.debs(directory, "debs", "tomcat10", "default-jre-headless", "libpostgresql-jdbc-java")
        # The vendor's archive is not in Maven's registry, but its parts are. It has no Spring, which the engine lists for other uses.
        for version in [cls.OLD, cls.NEW]:
            release = directory / f"camunda-{version}"
            libraries = [f"org.camunda.bpm:camunda-engine:{version}", "com.fasterxml.uuid:java-uuid-generator:4.3.0", "org.slf4j:slf4j-jdk14:1.7.36"]
            downloads.maven_libraries(libraries, release / "lib")
            downloads.maven_artifact(f"org.camunda.bpm:camunda-engine-rest-jakarta:{version}:war:tomcat", release / "engine-rest.war")
            shell(f"cd {release}; rm -f lib/spring-*; mkdir sql; unzip -qj lib/camunda-engine-{version}.jar '*/db/upgrade/postgres_*' -d sql/upgrade")

    def install(self) -> None:
        *self.members, self.balancer = self.site.boot("w1", "w2", "db")
        self.site.postgres(self.balancer, "camunda")
        release, resources = f"{self.downloads}/camunda-{self.OLD}", "<GlobalNamingResources>"
        listener = '<Listener className="org.apache.catalina.mbeans.GlobalResourcesLifecycleListener"'
        for member in self.members:
            downloads.install_debs(member, f"{self.downloads}/debs")
            server = member.run(f"systemctl stop tomcat10; cat {SERVER}").replace(listener, f"{LISTENER}\n  {listener}")
            member.run(f"cat >{SERVER}", server.replace(resources, resources + RESOURCE % (self.balancer.address, PASSWORD)))
            member.write("/etc/tomcat10/bpm-platform.xml", PLATFORM)
            member.run(f"""cp {release}/lib/* {BASE}/lib; ln -s /usr/share/java/postgresql.jar {BASE}/lib; cp {release}/engine-rest.war {BASE}/webapps
                echo 'JAVA_OPTS="-Djava.awt.headless=true -Xmx256m -XX:TieredStopAtLevel=1"' >>/etc/default/tomcat10
                systemctl enable --now tomcat10""")
            # The first one creates the schema.
            eventually(lambda member=member: self.running(member), 600)
        self.members[0].run(f"curl -sf 127.0.0.1:8080{API}/deployment/create --form 'data=@-;filename=refund.bpmn'", PROCESS)
        self.site.haproxy(self.balancer, self.members, 8080, f"option httpchk GET {API}/engine")

    def users(self) -> Users:
        return Customer(self.balancer)

    def rows(self) -> list[str]:
        return self.site.sql("select business_key_ from act_hi_procinst")

    def running(self, member: Host) -> str:
        return str(json.loads(member.run(f"curl -sf 127.0.0.1:8080{API}/version"))["version"])

    def truth(self) -> dict[str, Any]:
        return {
            **truth.of_database(self.site, self.members),
            **truth.of_haproxy(self.balancer, self.members),
            "parameters.service.units": ["tomcat10.service"],
            "parameters.release.kind": "in-place",
            # The engine is in lib/, so the war alone is not the release.
            "parameters.release.path": BASE,
            "parameters.upgrade.files": [SERVER],
            "parameters.ready.http": f"http://{{member.host}}:8080{API}/engine",
        }

    def answers(self) -> dict[str, Any]:
        release = f"{self.downloads}/camunda-{{version}}"
        return {"parameters.release.install": release, "parameters.upgrade.command": f"{release}/sql/upgrade/{SCRIPT}"}

    def verify(self, version: str) -> None:
        for member in self.members:
            assert member.run(f"cd {BASE}/lib; ls camunda-engine-[0-9]*") == f"camunda-engine-{version}.jar"


PRODUCT = Camunda
