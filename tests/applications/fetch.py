"""Fetches packages by the ordinary client of their registry and unpacks them. Nothing of them is run, but for what an application's own
recipe runs."""
from __future__ import annotations

import os
import pathlib
import shutil
import zipfile

from servers import Refused, run

HERE = pathlib.Path(__file__).resolve().parent


def kept(directory: pathlib.Path, what: str) -> bool:
    """Whether exactly this was unpacked there before; makes an empty directory if not."""
    stamp = directory / ".stamp"
    if stamp.is_file() and stamp.read_text() == what:
        return True
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(parents=True)
    return False


def done(directory: pathlib.Path, what: str) -> pathlib.Path:
    (directory / ".stamp").write_text(what)
    return directory


def debian(package: str, cache: pathlib.Path) -> pathlib.Path:
    """A package of this machine's release of Debian, which has one version of it."""
    directory = cache / "debian" / package
    if kept(directory, package):
        return directory
    download = ["apt-get", "-q", "-o", "APT::Sandbox::User=root", "-o", "Acquire::Retries=3", "download", package]
    try:
        run(download, f"fetching Debian's package {package}", cwd=directory)
    except Refused:
        # A new machine has no lists, and an old list names packages that are gone.
        run(["apt-get", "-q", "-o", "DPkg::Lock::Timeout=300", "update"], f"fetching Debian's package {package}")
        run(download, f"fetching Debian's package {package}", cwd=directory)
    (file,) = directory.glob("*.deb")
    run(["dpkg-deb", "-x", str(file), str(directory)], f"unpacking {package}")
    file.unlink()
    return done(directory, package)


def maven(artifacts: list[str], cache: pathlib.Path) -> None:
    """Jars, named GROUP:ARTIFACT:VERSION, all in one run of mvn, whose start takes longest. Only their .sql files are kept."""
    missing = [artifact for artifact in artifacts if not kept(jar(artifact, cache), artifact)]
    if not missing:
        return
    if not shutil.which("mvn"):
        run(["apt-get", "-qq", "-o", "DPkg::Lock::Timeout=300", "install", "-y", "--no-install-recommends", "maven"],
            "installing Debian's package maven", env={**os.environ, "DEBIAN_FRONTEND": "noninteractive"})
    items = ""
    for artifact in missing:
        group, name, version = artifact.split(":")
        items += (f"<artifactItem><groupId>{group}</groupId><artifactId>{name}</artifactId><version>{version}</version>"
                  f"<outputDirectory>{jar(artifact, cache)}</outputDirectory></artifactItem>")
    project = cache / "maven" / "pom.xml"
    project.write_text(f"""<project><modelVersion>4.0.0</modelVersion><groupId>schemas</groupId><artifactId>schemas</artifactId><version>1</version>
      <packaging>pom</packaging><build><plugins><plugin><groupId>org.apache.maven.plugins</groupId><artifactId>maven-dependency-plugin</artifactId>
      <version>3.6.1</version><configuration><artifactItems>{items}</artifactItems></configuration></plugin></plugins></build></project>""")
    run(["mvn", "-B", "-q", "-f", str(project), "dependency:copy"], f"fetching with mvn {', '.join(missing)}", cwd=project.parent)
    for artifact in missing:
        (file,) = jar(artifact, cache).glob("*.jar")
        with zipfile.ZipFile(file) as packed:
            packed.extractall(file.parent, [name for name in packed.namelist() if name.endswith(".sql")])
        file.unlink()
        done(file.parent, artifact)


def jar(artifact: str, cache: pathlib.Path) -> pathlib.Path:
    """Where the files of a jar are."""
    return cache / "maven" / artifact.replace(":", "_")


def python(name: str, date: str, packages: list[str], cache: pathlib.Path) -> pathlib.Path:
    """An environment with these packages, their dependencies as of a date."""
    script = HERE.parent / "system/scripts/venvs.sh"
    run([str(script), str(cache / "python"), name, date, *packages], f"installing {' '.join(packages)} with pip",
        env={**os.environ, "UV_COMPILE_BYTECODE": "0"})
    return cache / "python" / name
