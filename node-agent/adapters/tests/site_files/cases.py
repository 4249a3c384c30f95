"""No switch in place loses a file. Run in mounts of its own: STEP_RUNNER=PROGRAM unshare --mount python3 cases.py CASE..."""

import base64
import hashlib
import itertools
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
import zipfile
from pathlib import Path

from installation import OWNER, Installation, sh, tree, write
from model import CALLS, VERSIONS, Run

RELEASES = {version: {"bin/app": f"app {version}", "settings": "default", f"lib/{version}/part": version} for version in VERSIONS}


def random_changes_survive_switches_that_crash(home: Path) -> None:
    crashes = displaced = 0
    for seed in range(int(os.environ.get("SEEDS", "8"))):
        print("seed", seed)
        run = Run(home / str(seed), seed, sweeps=seed % 2 == 1)
        run.play()
        crashes, displaced = crashes + run.crashes, displaced + len(run.displaced)
    print(f"{crashes} crashes, {displaced} conflicts")
    assert crashes and displaced


def a_switch_goes_either_way_after_a_crash_at_any_call(home: Path) -> None:
    releases = {"1.0": RELEASES["1.0"] | {"a": "file", "b/c": "in a directory"}, "2.0": RELEASES["2.0"] | {"a/c": "in a directory", "b": "-> a"}}
    site, points = Installation(home, releases, before="rm -rf lib a b"), 0
    site.stage("1.0", "2.0")
    site.run("echo patched >bin/app; chmod 700 bin/app; echo x >upload; echo mine >b/own")
    trees = {"1.0": tree(site.path)}
    for old, new in [("1.0", "2.0"), ("2.0", "1.0")]:
        sh("rm -rf saved; mkdir saved; cp -a my* saved", home)
        site.switch(old, new)
        trees.setdefault(new, tree(site.path))
        for call, versions in itertools.product(sorted(set(CALLS) - {"fsync"}), [(new, old), (old, new)]):
            for nth in itertools.count(1):
                sh("rm -rf my*; cp -a saved/* .", home)
                if site.switch(old, new, crash=(call, nth)).returncode == 0:
                    break
                site.switch(*versions)
                assert tree(site.path) == trees[versions[1]], (old, call, nth, versions)
                points += 1
    print(points, "crashes")
    assert points > 50 and site.set_aside() == {"patched\n", "mine\n"}
    assert (trees["2.0"]["bin/app"][:2], trees["2.0"]["upload"][0]) == (("app 2.0", 0o700), "x\n")


def a_power_failure_loses_nothing(home: Path) -> None:
    for nth in itertools.count(1, 2):
        sh("truncate -s 16M image; mkfs.ext4 -qF image; mkdir -p disk; mount -o loop,commit=600 image disk", home)
        site = Installation(home / "disk", RELEASES)
        site.run("mkdir uploads; printf a >uploads/draft; printf b >uploads/erased")
        site.stage("1.0", "2.0")
        site.run("printf patched >bin/app; cd uploads; mv draft final; rm erased; printf late >late; sync -f .")
        finished = site.switch("1.0", "2.0", crash=("/^rename", nth)).returncode == 0
        # Only what has reached the device is kept. In half of the runs the file system's journal has just been committed.
        sh("touch disk/tick; sync disk/tick" if nth % 4 == 1 and not finished else ":", home)
        sh("cp image after; umount disk; mv after image; mount -o loop image disk", home)
        if not finished:
            site.switch("1.0", "2.0")
        assert site.files() == RELEASES["1.0"] | RELEASES["2.0"] | {"VERSION": "2.0", "uploads/final": "a", "uploads/late": "late"}, nth
        assert site.set_aside() == {"patched"}
        sh("umount disk; rm image", home)
        if finished:
            break
    assert nth > 5


def changes_after_staging_and_after_the_upgrade_stay(home: Path) -> None:
    site = Installation(home, RELEASES)
    site.run("mkdir data; echo x >revoked.key; echo x >secret")
    site.run("printf own >../settings; printf x >../invoice; touch -d 2001-01-01 ../settings ../invoice")
    site.stage("1.0", "2.0")
    site.run("mv ../invoice data; cp -p ../settings .; rm revoked.key; chmod 600 secret")
    before = tree(site.path)
    site.stage("1.0", "2.0", site.digest("2.0"))
    site.switch("1.0", "2.0")
    assert site.run("cat bin/app settings data/invoice; stat -c %a secret; ls *.key 2>/dev/null || :") == "app 2.0ownx600"
    site.run("printf y >data/upload")
    site.switch("2.0", "1.0")
    after = tree(site.path)
    assert after.pop("data/upload")[0] == "y" and after == before


def an_edit_since_the_trial_is_the_sites_when_the_release_is_staged_again(home: Path) -> None:
    site = Installation(home, RELEASES)
    site.run("rm ../app-1.0.tar")
    site.stage("1.0", "2.0")
    site.run("printf edited >settings; printf patched >bin/app; mkdir -m 777 lib/2.0; printf added >lib/2.0/part; chown -R 65534 lib")
    site.upgrade("1.0", "2.0")
    assert (site.files()["settings"], site.set_aside()) == ("edited", {"patched", "added"})


def data_is_not_copied_and_stays_mounted(home: Path) -> None:
    site = Installation(home, {version: files | {"uploads/big": version} for version, files in RELEASES.items()}, "rm -rf ./*", data=["uploads"])
    site.run(f"truncate -s 1T uploads/big; install -d -o {OWNER} var 'var/a share'; mount -t tmpfs tmpfs var/a*; echo x >'var/a share/file'")
    look = "stat -c '%d %i %s %z' uploads/big var/*/file"
    before = site.run(look)
    site.upgrade("1.0", "2.0")
    assert (site.run(look), site.run("cat bin/app")) == (before, "app 2.0")
    site.switch("2.0", "1.0")
    assert (site.run(look), site.run("cat bin/app")) == (before, "app 1.0")
    site.publish("2.0", {"var/a share/program": "would not be installed"})
    assert site.stage("1.0", "2.0", check=False).returncode == 1


def pruning_keeps_only_what_may_be_the_sites(home: Path) -> None:
    for old_archive_is_gone in [False, True]:
        site = Installation(home / str(old_archive_is_gone), RELEASES, before="rm -rf lib")
        site.run(f"printf plugin >lib/plugin; chown {OWNER} lib/plugin; printf edited >settings" + "; rm ../app-1.0.tar" * old_archive_is_gone)
        site.publish("5.0", {})
        for versions in itertools.pairwise([*RELEASES, "5.0"]):
            site.upgrade(*versions)
        assert not (site.store / "2.0").exists()
        assert site.set_aside() == ({"plugin", "edited", "app 1.0", "1.0"} if old_archive_is_gone else set())
        assert ("lib/plugin" in site.files()) != old_archive_is_gone


def what_the_installer_deletes_stays_in_use_if_it_is_the_sites(home: Path) -> None:
    releases = {
        version: files | {f"lib/driver-{version}.jar": version, f"only-{'abcd'[nth]}": version}
        for nth, (version, files) in enumerate(RELEASES.items())
    }
    own = {
        "uploads/a/one": "upload",
        "lib/plugin.jar": "plugin",
        "bin/note": "note",
        "logs/app.log": "log",
        "settings": "edited",
        "link": "-> uploads",
    }
    stale = {"lib/driver-1.1.jar": "hotfix", "var/cache/page": "compiled", "compiled/page": "compiled"}
    # The second cannot run in an empty directory.
    for nth, needs in enumerate(["", "test -d bin; "]):
        site = Installation(home / str(nth), releases, before=f"{needs}rm -rf compiled ./*")
        for name, content in (own | stale).items():
            write(site.path / name, content)
        site.run(f"mkdir -m 700 empty; chown -hR {OWNER} .")
        before = tree(site.path)
        assert f"{site.path}/lib/plugin.jar" in site.stage("1.0", "2.0").stdout
        assert f"{site.path}/lib/plugin.jar" in site.stage("1.0", "2.0", site.digest("2.0")).stdout
        tried = tree(site.store / "2.0/tree")
        site.switch("1.0", "2.0")
        assert site.files() == releases["2.0"] | own | {"VERSION": "2.0"}, site.files()
        assert tree(site.path) == tried and tried["empty"] == before["empty"]
        site.switch("2.0", "1.0")
        assert tree(site.path) == before
        # From now on the record is enough.
        site.upgrade("1.0", "2.0")
        site.run("rm ../app-[12].0.tar")
        site.upgrade("2.0", "3.0")
        assert site.files() == releases["3.0"] | own | {"VERSION": "3.0"}, site.files()


def without_the_old_archive_only_what_came_later_or_is_another_accounts_stays(home: Path) -> None:
    site = Installation(home, RELEASES, before="rm -rf ./*")
    site.run("rm ../app-1.0.tar; chown -R 0:0 .; printf a >unknown; mkdir uploads; printf b >uploads/one; chown -R 4711 uploads")
    site.run("chmod 600 settings")
    site.stage("1.0", "2.0")
    assert f"{site.path}/unknown" in (site.store / "2.0/uncertain-files.txt").read_text().splitlines()
    site.run("printf c >later")
    site.upgrade("1.0", "2.0")
    assert site.files() == RELEASES["2.0"] | {"VERSION": "2.0", "uploads/one": "b", "later": "c"}
    assert (site.store / "2.0/1/tree/unknown").read_text() == "a"
    assert tree(site.path)["settings"][1] == 0o600


def libraries_that_the_old_run_could_not_fetch_do_not_stay(home: Path) -> None:
    site = Installation(home, RELEASES, before=f"rm -rf ./*; cp -r {home}/fetched-{{version}} modules || :")
    site.run(f"mkdir modules ../fetched-2.0; touch modules/{{both,dropped}} ../fetched-2.0/both upload; chown -R {OWNER} .")
    site.upgrade("1.0", "2.0")
    assert site.run("ls modules upload").split() == ["upload", "modules:", "both"]


def wheel(home: Path, version: str, files: dict) -> None:
    about = f"shop-{version}.dist-info"
    files = files | {
        f"{about}/METADATA": f"Metadata-Version: 2.1\nName: shop\nVersion: {version}\n",
        f"{about}/WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
    }
    hashes = {name: base64.urlsafe_b64encode(hashlib.sha256(text.encode()).digest()).decode().rstrip("=") for name, text in files.items()}
    files[f"{about}/RECORD"] = "".join(f'"{name}",sha256={hashed},\n' for name, hashed in hashes.items()) + f"{about}/RECORD,,\n"
    with zipfile.ZipFile(home / f"shop-{version}-py3-none-any.whl", "w") as archive:
        for name, text in files.items():
            archive.writestr(name, text)


def virtualenv(home: Path) -> Installation:
    """With 1.0 of the wheels in `home` installed."""
    site = Installation(home, RELEASES, version=["sh", "-c", "cat lib/*/site-packages/shop/VERSION"])
    site.install = (
        f"bin/python {home}/pip.whl/pip -q install --no-index --no-cache-dir --disable-pip-version-check --find-links {home} shop=={{version}}"
    )
    site.run("rm -r ./*; /usr/bin/python3 -m venv --without-pip .; cp /usr/share/python-wheels/pip-*.whl ../pip.whl")
    site.run(site.install.replace("{version}", "1.0") + " 2>/dev/null; rm ../shop-1.0-*")
    return site


def scripts_of_a_moved_virtualenv_are_no_edits(home: Path) -> None:
    for edit, edited in {"sed -i '1s|^#!.*|#!/bin/false|' bin/shop*": 0, "echo '# ours' >>bin/shop": 1}.items():
        place = home / str(edited)
        place.mkdir()
        for version in ["1.0", "2.0"]:
            scripts = f"[console_scripts]\nshop = shop:main{version[0]}\nshop-admin = shop:admin{version[0]}\n"
            wheel(place, version, {"shop/VERSION": version, f"shop-{version}.dist-info/entry_points.txt": scripts})
        site = virtualenv(place)
        site.run(f"{edit}; chown -hR {OWNER} .")
        site.upgrade("1.0", "2.0")
        assert len(site.set_aside()) == edited, site.set_aside()
        assert "main2" in site.files()["bin/shop"]


def edits_in_a_virtualenv_are_known_from_its_records(home: Path) -> None:
    same = {"shop/page, one.html": "default", "shop/sample.txt": "sample"}
    for version in ["1.0", "2.0"]:
        wheel(home, version, same | {"shop/VERSION": version, "shop/views.txt": version, f"shop/{'old' if version == '1.0' else 'new'}.txt": "x"})
    site = virtualenv(home)
    (shop,) = site.path.glob("lib/*/site-packages/shop")
    sh(f"printf edited >page*; printf patched >views.txt; rm sample.txt; chmod 640 VERSION; chown -hR {OWNER} '{site.path}'", shop)
    site.upgrade("1.0", "2.0")
    found = {name: state[0] for name, state in tree(shop).items()}
    assert found == {"page, one.html": "edited", "VERSION": "2.0", "views.txt": "2.0", "new.txt": "x"}, found
    assert (site.set_aside(), tree(shop)["VERSION"][1]) == ({"patched"}, 0o640)


def root_neither_runs_the_applications_programs_nor_writes_through_its_links(home: Path) -> None:
    site = Installation(home, RELEASES, before="echo x >plugins/list", version=["plugins/version"])
    write(site.path / "plugins/version", f"#!/bin/sh\nid -u >>{home}/ran; cat VERSION\n")
    write(home / "private/file", "of root")
    site.run(f"chown -R 0:0 .; chmod +x plugins/*; ln -s {home}/private/file plugins/list; ln -s /srv plugins/other; chown -hR {OWNER} plugins")
    site.run("install -m 666 /dev/null ../ran")
    site.upgrade("1.0", "2.0")
    assert (set((home / "ran").read_text().split()), (home / "private/file").read_text()) == ({str(OWNER)}, "of root")
    assert site.files()["plugins/other"] == "-> /srv"
    site.install = "cd plugins && sh version"
    assert site.stage("2.0", "3.0", check=False).returncode == 1 and "0" not in (home / "ran").read_text().split()


def a_single_file_may_be_overwritten_or_replaced(home: Path) -> None:
    commands = {
        "cp ../{version} app": True,
        "install -m 644 ../{version} app": True,
        "cp ../{version} new; mv -f new app": True,
        "mv app old; cp ../{version} app": False,
        "rm app; rm neighbour; cp ../{version} app": False,
        "rm app; ln -s ../{version} app": False,
    }
    for nth, (command, is_taken) in enumerate(commands.items()):
        site = Installation(home / str(nth), RELEASES)
        site.run("echo 2.0 >../2.0; rm -r ./*; echo 1.0 >app; echo x >neighbour; chown --reference=. ./*")
        directory, before = site.path, tree(site.path)
        site.path, site.install = directory / "app", f"cd '{directory}'; {command}"
        site.settings = {"version": ["cat", str(site.path)]}
        assert (site.stage("1.0", "2.0", check=False).returncode == 0) == is_taken, command
        assert tree(directory) == before, command
        if is_taken:
            site.switch("1.0", "2.0")
            assert tree(directory) == before | {"app": ("2.0\n", *before["app"][1:])}, command
            site.switch("2.0", "1.0")
            assert tree(directory) == before, command
    site.install = f"cd '{directory}'; cp ../{{version}} app; echo real >neighbour"
    site.upgrade("1.0", "2.0")
    assert sh("cat app neighbour", directory) == "2.0\nreal"


def a_store_that_the_application_swaps_leads_nothing_elsewhere(home: Path) -> None:
    swap = "if [ {version} = 2.0 ]; then echo >../pause; read line <../pause; fi"
    site = Installation(home / "own", RELEASES, before=swap)
    write(home / "private/2.0/file", "of root")
    sh(f"mkfifo -m 666 own/pause; chown {OWNER} own", home)
    before = tree(home / "private")
    script = "read line <pause; mv *.lockkeeper moved; ln -s ../private 'my app.lockkeeper'; echo >pause"
    with subprocess.Popen(["timeout", "60", "sh", "-ec", script], cwd=site.home, user=OWNER) as application:
        site.stage("1.0", "2.0", check=False)
    assert application.returncode == 0 and site.switch("1.0", "2.0", check=False).returncode == 1
    assert tree(home / "private") == before


def no_link_of_the_application_is_followed(home: Path) -> None:
    site = Installation(home, RELEASES)
    write(home / "private/app", "of root")
    before = tree(home / "private")
    site.stage("1.0", "2.0")
    for versions in [("1.0", "2.0"), ("2.0", "1.0")]:
        site.run("rm -r bin; ln -s ../private bin")
        site.switch(*versions)
        assert tree(home / "private") == before
    assert site.set_aside() == {"-> ../private"}


def unpacking_the_old_release_changes_nothing_else(home: Path) -> None:
    site = Installation(home, RELEASES, before=f"touch {home}/ran-{{version}} || :")
    site.run("chown -R 0:0 .; printf edited >settings")
    site.upgrade("1.0", "2.0")
    assert ([path.name for path in home.glob("ran-*")], site.files()["settings"]) == (["ran-2.0"], "edited")


def generated_files_of_two_versions_do_not_mix(home: Path) -> None:
    site = Installation(home, RELEASES, before="rm -rf lib unpacked")
    start = f"""v=$(cat VERSION); mkdir -p unpacked/META-INF lib/$v/__pycache__
        echo $v | tee unpacked/META-INF/war-tracker unpacked/$v.jar lib/$v/__pycache__/part.pyc; chown -R {OWNER} ."""
    site.run(start)
    before = tree(site.path)
    site.upgrade("1.0", "2.0")
    site.run(start)
    site.switch("2.0", "1.0")
    assert tree(site.path) == before


def a_failed_switch_leaves_the_old_release_whole(home: Path) -> None:
    sh("truncate -s 16M image; mkfs.ext4 -qF image; mkdir disk; mount -o loop image disk", home)
    site = Installation(home / "disk", RELEASES)
    before = tree(site.path)
    for obstacle in ["echo changed >../*.lockkeeper/2.0/tree/bin/app", "chattr +i VERSION"]:
        site.stage("1.0", "2.0")
        site.run(obstacle)
        assert site.switch("1.0", "2.0", check=False).returncode == 1 and tree(site.path) == before


def stores_of_release_0_3_0_are_switched_and_never_pruned(home: Path) -> None:
    stage = """s=../'my app.lockkeeper'; mkdir -p "$s"/{1.0,2.0}; printf old >revoked; sleep .02; touch "$s/2.0/copying"; cp -a . "$s/2.0/tree"
        sleep .02; touch "$s/2.0/installing"; sleep .02; (cd "$s/2.0/tree"; rm -r lib; tar -xf ../../../app-2.0.tar); echo build >"$s/2.0/digest" """
    staged = Installation(home / "staged", RELEASES)
    staged.run(f"{stage}; rm revoked; printf x >upload")
    for old, new in [("1.0", "2.0"), ("2.0", "1.0")]:
        staged.switch(old, new)
        assert staged.files() == RELEASES[new] | {"VERSION": new, "upload": "x"}

    switch = """; sleep .02; cd ..; s='my app.lockkeeper'; printf 1.0 >"$s/previous"
        mv 'my app' "$s/1.0/tree"; mv "$s/2.0/tree" 'my app'; sleep .02"""
    upgraded = Installation(home / "upgraded", RELEASES)
    upgraded.run(stage + switch)
    upgraded.run("printf x >upload")
    write(upgraded.store / "0.9/tree/lost", "left by an earlier rollback")
    upgraded.switch("2.0", "1.0")
    assert upgraded.files() == RELEASES["1.0"] | {"VERSION": "1.0", "upload": "x", "revoked": "old"}
    upgraded.stage("1.0", "2.0")
    assert "left by an earlier rollback" in upgraded.set_aside()


def benchmark(home: Path) -> None:
    """Not a test: the time of a switch with 20,000 and with 200,000 files in a data directory, on the disk of TMPDIR."""
    sh(f"umount {home}")
    sites, times = {count: Installation(home / str(count), RELEASES, data=["media"]) for count in [20_000, 200_000]}, {}
    for count, site in sites.items():
        for nth in range(count):
            write(site.path / f"media/{nth // 1000}/{nth}", "x")
    os.sync()
    for _, (count, site) in itertools.product(range(15), sites.items()):
        for name, task, versions in [("staging", site.stage, "1.0 2.0"), ("switch", site.switch, "1.0 2.0"), ("back", site.switch, "2.0 1.0")]:
            began = time.monotonic()
            task(*versions.split())
            times.setdefault(name, {}).setdefault(count, []).append(time.monotonic() - began)
    for name, by_count in times.items():
        few, many = map(statistics.median, by_count.values())
        print(f"{name}: {few * 1000:.0f} ms with 20,000 files, {many * 1000:.0f} ms with 200,000: {many / few:.2f}x")


if __name__ == "__main__":
    os.umask(0o022)
    for case in sys.argv[1:]:
        directory = Path(tempfile.mkdtemp())
        try:
            sh(f"chmod 755 {directory}; mount -t tmpfs -o mode=755 tmpfs {directory}")
            globals()[case](directory)
        finally:
            sh(f"! mountpoint -q {directory} || umount -l {directory}")
            shutil.rmtree(directory)
