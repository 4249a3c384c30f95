"""Plays one scenario and writes result.json. Runs inside the site's namespaces."""

import json
import sys
from pathlib import Path

from . import oracle
from .scenarios import SCENARIOS
from .site import Site, Wrong


def main(name: str, directory: Path, binary: str, template: Path) -> None:
    scenario = SCENARIOS[name]
    site = Site(directory, binary, template, scenario.route, scenario.backup)
    site.build()
    try:
        scenario.play(site)
        state = site.operator.attend()
        seen = site.observe()
        site.note(f"TEST: {seen}")
        problems = oracle.problems(seen)
        if scenario.ends not in ("", state):
            problems.append(f"the rollout should be {scenario.ends}")
        problems += [f"doctor reports {code}" for code in site.operator.repair()]
    except Wrong as wrong:
        state, problems = "stopped", [str(wrong)]
        site.lockkeeper.run("status", "--why")
    result = {"state": state, "typed": site.operator.typed, "problems": problems + site.operator.problems}
    (directory / "result.json").write_text(json.dumps(result))


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]), sys.argv[3], Path(sys.argv[4]))
