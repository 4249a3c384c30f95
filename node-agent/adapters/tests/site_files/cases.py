"""No switch in place loses a file. Run in mounts of its own: STEP_RUNNER=PROGRAM unshare --mount python3 cases.py CASE..."""

import itertools
import os
import shutil
import statistics
import sys
import tempfile
import time
from pathlib import Path

from installation import OWNER, Installation, sh, tree, write
from model import CALLS, VERSIONS, Run

RELEASES = {version: {"bin/app": f"app {version}", "settings": "default", f"lib/{version}/part": version} for version in VERSIONS}


def random_changes_survive_switches_that_crash(home: Path) -> None:
    crashes = displaced = 0
    for seed in range(int(os.environ.get("SEEDS", "8"))):
        print("seed", seed)
        run = Run(home / str(seed), seed)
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
        site.run("printf plugin >lib/plugin; printf edited >settings" + "; rm ../app-1.0.tar" * old_archive_is_gone)
        assert f"{site.path}/lib/plugin" in site.stage("1.0", "2.0").stdout
        assert f"{site.path}/lib/plugin" in site.stage("1.0", "2.0", site.digest("2.0")).stdout
        site.publish("5.0", {})
        for versions in itertools.pairwise([*RELEASES, "5.0"]):
            site.upgrade(*versions)
        assert not (site.store / "2.0").exists()
        assert site.set_aside() == {"plugin", *["edited", "app 1.0", "1.0"] * old_archive_is_gone}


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
