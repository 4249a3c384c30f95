"""Installs real products as their vendors document, and upgrades them with the settings that discover proposes."""

import argparse
import fcntl
import importlib
import shutil
import subprocess
import sys
from pathlib import Path

from existing.hosts import shell
from existing.main import passes, play
from existing.site import Site
from testkit import kit

from .compose import Compose, ComposeCourse
from .course import Course
from .product import Product
from .unattended import Unattended
from .uneven import Uneven

RUNNER = {"__init__", "compose", "course", "downloads", "faults", "launcher", "main", "product", "traffic", "truth", "unattended", "uneven"}
PRODUCTS = sorted({module.stem for module in Path(__file__).parent.glob("*.py")} - RUNNER)


def load(name: str) -> type[Product]:
    product: type[Product] = importlib.import_module(f"{__package__}.{name}").PRODUCT
    return product


def download(name: str, cache: Path) -> None:
    """Once for each pair of versions."""
    product, directory = load(name), cache / "downloads" / name
    directory.parent.mkdir(exist_ok=True)
    with directory.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        done = directory / f"done-{product.OLD}-{product.NEW}"
        if not done.exists():
            print(f"downloading {name} to {directory}")
            shutil.rmtree(directory, ignore_errors=True)
            directory.mkdir()
            product.download(directory)
            done.touch()


def main() -> bool:
    parser = argparse.ArgumentParser("tests/real-products", description=__doc__)
    parser.add_argument("products", nargs="*", metavar="PRODUCT", default=PRODUCTS, help=f"{', '.join(PRODUCTS)} (default: all)")
    parser.add_argument("--keep", action="store_true", help="keep the hosts until this is ended")
    parser.add_argument("--discover-only", action="store_true", help="stop before setup")
    parser.add_argument("--phase", action="append", default=[], metavar="NAME", help="run only this phase; may be repeated")
    parser.add_argument("--uneven", type=int, metavar="UPGRADES", help="instead, upgrade Miniflux so often under uneven traffic with 2 %% errors")
    parser.add_argument("--seed", type=int, default=1, help="of that traffic (default: 1)")
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    options, cache = parser.parse_args(), Path(shell("tests/runner/cache-directory"), "existing")
    if unknown := set(options.products) - set(PRODUCTS):
        parser.error(f"no such product: {', '.join(unknown)}")
    if options.uneven:
        options.products = ["miniflux"]
    if options.inside:
        name = options.products[0]

        def case(site: Site) -> None:
            if options.uneven:
                course: Course = Uneven(site, options.seed, options.uneven)
            else:
                product = load(name)(site, name)
                course = ComposeCourse(product) if isinstance(product, Compose) else (Unattended if product.MIGRATED else Course)(product)
            course.run(options.discover_only, options.phase)

        return play(name, case, cache, options.keep)
    subprocess.run(["tests/scenarios/existing/prepare", cache, "base"], check=True)
    for name in options.products:
        download(name, cache)
    flags = ["--keep"] * options.keep + ["--discover-only"] * options.discover_only + [f"--phase={name}" for name in options.phase]
    flags += [f"--uneven={options.uneven}", f"--seed={options.seed}"] if options.uneven else []
    alone = [kit(), "isolated", sys.executable, "-Bum", "real.main", "--inside", *flags]
    return not [name for name in options.products if not passes([*alone, name])]


if __name__ == "__main__":
    sys.exit(0 if main() else 1)
