"""Tools of one Windows server, as far as an upgrade uses them: what they answer and what they refuse.

    windows.py STATE sc query|qc|start|stop NAME
    windows.py STATE sc config NAME start= auto|delayed-auto|demand|disabled
    windows.py STATE sc getkeyname DISPLAY
    windows.py STATE appcmd list site|app|apppool
    windows.py STATE appcmd list site|apppool|vdir NAME /text:ATTRIBUTE
    windows.py STATE appcmd start|stop|set site|apppool /site.name:NAME|/apppool.name:NAME [/ATTRIBUTE:VALUE]
    windows.py STATE appcmd add site /name:NAME /bindings:BINDINGS /physicalPath:PATH
    windows.py STATE appcmd add apppool /name:NAME
    windows.py STATE appcmd set app /app.name:SITE/PATH /applicationPool:NAME
    windows.py STATE appcmd delete site|apppool /site.name:NAME|/apppool.name:NAME
    windows.py STATE msiexec /i PACKAGE|/x CODE … /l*v LOG [PROPERTY=VALUE...]
    windows.py STATE reg query KEY /s /v DisplayName|DisplayVersion|State
    windows.py STATE cmd /c dir /b PATTERN
    windows.py STATE cmd /c ren PATTERN NAME
    windows.py STATE powershell -NoProfile -Command (Get-CimInstance … (Get-Item 'FILE').LastWriteTime
    windows.py STATE shutdown /r /t 0
    windows.py STATE nlb query|start|drainstop|stop
    windows.py STATE merge JSON         no tool: what a vendor's dialog has done, as a merge patch of STATE

STATE is a JSON file with `slow` (seconds that starting and stopping take), `service`, `site` and `apppool`: for each name
whether it `runs`, and `start` and `display` of a service, `bindings` and `serverAutoStart` of a site, `autoStart` of a pool.
`app` has the `pool` of each application and `vdir` its `physicalPath`, both as SITE/PATH. `program` has `DisplayName` and
`DisplayVersion` of each product code; PACKAGE.json says these of a package, its `code`, its `family`, and a file that it `puts`.
A package may bring `services`, and take a `site` along when it is uninstalled. A patch is JSON with its package's `code` and the new
`DisplayVersion`. `language` is that of sc. With `eager`, a pool starts as soon as its `autoStart` becomes true.
`file` holds for each path when it was written, `booted` when the server was started, `msi` how an installer `ends`, and how many
times it is `busy` before. `nlb` says whether this host `runs` in its cluster, for how many seconds its last connection stays `open`
once it drains, and whether it is `deaf`: takes every command and does nothing. `process`, if there is one, is a program that is told
to `start` when the first service, site or pool runs, and to `stop` when none does any more; those of `others` do not count.
What was told is appended to STATE.told.
An exit status has 8 bits here: of an installer's they are the last ones, other errors of Windows end with 1, and their number stands in
the answer, as it does there.
"""
import _json
import sys
import time


class Lazy:
    """A module that is imported on first use. Most calls are queries, which take less time than these imports."""

    def __init__(self, name):
        self.name = name

    def __getattr__(self, attribute):
        return getattr(__import__(self.name), attribute)


class Decoder:
    """The defaults of json, for its scanner."""

    strict, parse_float, parse_int, parse_constant = True, float, int, float
    array_hook = object_hook = object_pairs_hook = None


fcntl, fnmatch, json, os, re = map(Lazy, ["fcntl", "fnmatch", "json", "os", "re"])

STARTS = {
    "auto": "2   AUTO_START",
    "delayed-auto": "2   AUTO_START  (DELAYED)",
    "demand": "3   DEMAND_START",
    "disabled": "4   DISABLED",
}
# How sc reports a failure and a success.
RESULTS = {"en": (" FAILED {}:", " SUCCESS"), "fr": (" échec(s) {} :", " réussite(s)"), "ru": (": ошибка: {}:", ": успех")}
ERRORS = {
    1056: "An instance of the service is already running.",
    1058: "The service cannot be started, either because it is disabled or because it has no enabled devices.",
    1060: "The specified service does not exist as an installed service.",
    1061: "The service cannot accept control messages at this time.",
    1062: "The service has not been started.",
}


def say(*lines):
    sys.stdout.write("".join(f"{line}\r\n" for line in lines))


def error(text):
    say(f"ERROR ( message:{text} )")
    sys.exit(1)


def moving(part):
    return time.time() < part.get("until", 0)


def move(state, part, runs):
    part["runs"], part["until"] = runs, time.time() + state.get("slow", 0)


def status(name, part):
    if moving(part):
        number, word = (2, "START_PENDING") if part["runs"] else (3, "STOP_PENDING")
    else:
        number, word = (4, "RUNNING") if part["runs"] else (1, "STOPPED")
    say("", f"SERVICE_NAME: {name}",
        "        TYPE               : 10  WIN32_OWN_PROCESS  ",
        f"        STATE              : {number}  {word} ",
        "                                (STOPPABLE, NOT_PAUSABLE, ACCEPTS_SHUTDOWN)",
        "        WIN32_EXIT_CODE    : 0  (0x0)",
        "        SERVICE_EXIT_CODE  : 0  (0x0)",
        "        CHECKPOINT         : 0x0",
        "        WAIT_HINT          : 0x0")


def sc(state, verb, name, *more):
    failed, success = RESULTS[state.get("language", "en")]

    def refuse(call, number):
        say(f"[SC] {call}{failed.format(number)}", "", ERRORS[number], "")
        sys.exit(1)

    if verb == "getkeyname":
        keys = [key for key, part in state["service"].items() if part.get("display") == name]
        if not keys:
            refuse("GetServiceKeyName", 1060)
        say(f"[SC] GetServiceKeyName{success}", f"Name = {keys[0]}")
        return
    part = state["service"].get(name)
    if part is None:
        refuse("EnumQueryServicesStatus:OpenService" if verb == "query" else "OpenService", 1060)
    if verb == "qc":
        say(f"[SC] QueryServiceConfig{success}", "", f"SERVICE_NAME: {name}",
            "        TYPE               : 10  WIN32_OWN_PROCESS ",
            f"        START_TYPE         : {STARTS[part['start']]}",
            "        ERROR_CONTROL      : 1   NORMAL",
            f"        DISPLAY_NAME       : {part.get('display', name)}")
        return
    if verb == "config":
        if len(more) != 2 or more[0] != "start=" or more[1] not in STARTS:
            say("DESCRIPTION:", "        Modifies a service entry in the registry and Service Database.")
            sys.exit(1)
        part["start"] = more[1]
        say(f"[SC] ChangeServiceConfig{success}")
        return
    if verb == "start":
        if part["start"] == "disabled":
            refuse("StartService", 1058)
        if part["runs"]:
            refuse("StartService", 1056)
        move(state, part, True)
    elif verb == "stop":
        if moving(part):
            refuse("ControlService", 1061)
        if not part["runs"]:
            refuse("ControlService", 1062)
        move(state, part, False)
    status(name, part)


def ports(part):
    return {binding.split(":")[1] for binding in part.get("bindings", "").split(",") if binding}


def listed(state, kind):
    for number, (name, part) in enumerate(state.get(kind, {}).items(), 1):
        if kind == "app":
            say(f'APP "{name}" (applicationPool:{part["pool"]})')
        elif kind == "apppool":
            say(f'APPPOOL "{name}" (MgdVersion:v4.0,MgdMode:Integrated,state:{"Started" if part["runs"] else "Stopped"})')
        else:
            say(f'SITE "{name}" (id:{number},bindings:{part["bindings"]},state:{"Started" if part["runs"] else "Stopped"})')
    return 0 if state.get(kind) else 1


def rebind(part, protocol, was, now):
    bindings = part["bindings"].split(",")
    if f"{protocol}/{was}" not in bindings:
        error("Cannot find requested collection element.")
    part["bindings"] = ",".join(f"{protocol}/{now}" if one == f"{protocol}/{was}" else one for one in bindings)


def appcmd(state, verb, kind, *more):
    if verb == "list" and not more:
        sys.exit(listed(state, kind))
    if verb == "list":
        name, attribute = more[0], more[1].removeprefix("/text:")
        part = state[kind].get(name)
        if part is None:
            sys.exit(1)
        if attribute != "state":
            say(part[attribute])
        elif moving(part):
            say("Starting" if part["runs"] else "Stopping")
        else:
            say("Started" if part["runs"] else "Stopped")
        return
    if verb == "add":
        given = dict(word[1:].split(":", 1) for word in more)
        if kind == "apppool":
            state[kind][given["name"]] = {"runs": True, "autoStart": "true"}
            return
        if "DefaultAppPool" in state.get("apppool", {}):
            state["app"][f"{given['name']}/"] = {"pool": "DefaultAppPool"}
        state["site"][given["name"]] = {"runs": False, "serverAutoStart": "true", "bindings": given["bindings"]}
        state["vdir"][f"{given['name']}/"] = {"physicalPath": given["physicalPath"]}
        return
    name = more[0].removeprefix(f"/{kind}.name:")
    part = state[kind].get(name)
    if part is None:
        error(f'Cannot find {kind.upper()} object with identifier "{name}".')
    if verb == "delete":
        del state[kind][name]
        for below in ("app", "vdir") if kind == "site" else ():
            state[below] = {path: one for path, one in state[below].items() if not path.startswith(f"{name}/")}
        say(f'{kind.upper()} object "{name}" deleted')
        return
    if verb == "set":
        for change in more[1:]:
            if one := re.fullmatch(r"/bindings\.\[protocol='(.+)',bindingInformation='(.+)'\]\.bindingInformation:(.+)", change):
                rebind(part, *one.groups())
                continue
            attribute, _, value = change.removeprefix("/").partition(":")
            if state.get("eager") and (attribute, value, part.get(attribute)) == ("autoStart", "true", "false"):
                part["runs"] = True
            part["pool" if (kind, attribute) == ("app", "applicationPool") else attribute] = value
        say(f'{kind.upper()} object "{name}" changed')
        return
    if verb == "start":
        others = [other for key, other in state[kind].items() if key != name and other["runs"]]
        if any(ports(part) & ports(other) for other in others):
            error("The process cannot access the file because it is being used by another process.")
    move(state, part, verb == "start")
    say(f'"{name}" successfully {"started" if verb == "start" else "stopped"}.')


def msiexec(state, *arguments):
    msi = state["msi"]
    if msi["busy"]:
        msi["busy"] -= 1
        return 1618
    state["file"][arguments[arguments.index("/l*v") + 1]] = time.time()
    if arguments[0] == "/x":
        site = state["program"].get(arguments[1], {}).get("site")
        merge(state, {"site": {site: None}, "apppool": {site: None}, "app": {f"{site}/": None}})
        return uninstall(state, arguments[1])
    if os.path.exists(f"{arguments[1]}.json") and msi["ends"] in (0, 3010):
        with open(f"{arguments[1]}.json", encoding="utf-8") as file:
            package = json.load(file) | {"properties": dict(word.split("=", 1) for word in arguments[2:] if "=" in word)}
        return transform(package) or install(state, package) or msi["ends"]
    return msi["ends"]


def transform(package):
    """Applies patches, and the transform of an instance, which makes it another product."""
    properties = package["properties"]
    package["patches"] = properties["PATCH"].split(";") if "PATCH" in properties else []
    for path in package["patches"]:
        with open(path, encoding="utf-8") as file:
            patch = json.load(file)
        if patch["code"] != package["code"]:
            return 1642
        package.update(patch)
    if properties.get("MSINEWINSTANCE") == "1":
        name = properties["TRANSFORMS"].split(";")[0].removeprefix(":")
        code = "{C" + package["code"][2:]
        package.update(code=code, family=code, DisplayName=f"{package['DisplayName']} ({name})", puts=f"{package['puts']}-{name}")
    return 0


def uninstall(state, code):
    if code not in state["program"]:
        return 1605
    program = state["program"].pop(code)
    os.remove(program["puts"])
    merge(state["service"], dict.fromkeys(program.get("services", [])))
    return 0


def install(state, package):
    """Replaces an older release of its family, and refuses to replace a newer one. Its services start by themselves afterwards."""
    def version(program):
        return [int(part) for part in program["DisplayVersion"].split(".")]

    for code, other in list(state["program"].items()):
        if other.get("family") == package["family"]:
            if version(other) > version(package):
                return 1603
            uninstall(state, code)
    state["program"][package["code"]] = package
    with open(package["puts"], "w", encoding="utf-8"):
        pass
    state["service"].update({name: {"runs": False} for name in package.get("services", [])})
    for part in state["service"].values():
        part["start"] = "auto"
    return 0


def packed(code):
    groups = code.strip("{}").split("-")
    return "".join(group[::-1] for group in groups[:3] + re.findall("..", "".join(groups[3:])))


def reg(state, _, key, *more):
    if more[-1] == "State":
        patches = [patch for code, program in state["program"].items() if key.endswith(f"\\Products\\{packed(code)}\\Patches")
                   for patch in program.get("patches", [])]
        for number in range(len(patches)):
            say("", f"HKEY_LOCAL_MACHINE{key.removeprefix('HKLM')}\\{number:032}", "    State    REG_DWORD    0x1")
        return 0 if patches else 1
    found = {} if "WOW6432Node" in key else state["program"]
    for code, program in found.items():
        say("", f"HKEY_LOCAL_MACHINE{key.removeprefix('HKLM')}\\{code}", f"    {more[-1]}    REG_SZ    {program[more[-1]]}")
    say("", f"End of search: {len(found)} match(es) found.")
    return 0 if found else 1


def merge(state, patch):
    for key, value in (json.loads(patch) if isinstance(patch, str) else patch).items():
        if value is None:
            state.pop(key, None)
        elif isinstance(value, dict):
            merge(state.setdefault(key, {}), value)
        else:
            state[key] = value


def cmd(state, _, verb, *more):
    pattern = more[-1] if verb == "dir" else more[0]
    found = [path for path in state["file"] if fnmatch.fnmatchcase(path, pattern.replace("[", "[[]"))]
    if not found:
        say("File Not Found" if verb == "dir" else "The system cannot find the file specified.")
        return 1
    if verb == "dir":
        say(*(path.rpartition("\\")[2] for path in found))
        return 0
    if len(found) > 1:
        say("A duplicate file name exists, or the file cannot be found.")
        return 1
    folder = found[0].rpartition("\\")[0]
    state["file"][f"{folder}\\{more[1]}"] = state["file"].pop(found[0])
    return 0


def powershell(state, *arguments):
    asked = re.fullmatch(
        r"\(Get-CimInstance Win32_OperatingSystem\)\.LastBootUpTime -gt \(Get-Item '(.+)'\)\.LastWriteTime", arguments[-1])
    written = state["file"].get(asked[1]) if asked else None
    if written is None:
        say("Get-Item : Cannot find path because it does not exist.")
        return 1
    say(str(state["booted"] > written))
    return 0


def shutdown(state, *_):
    state["booted"] = time.time()
    for part in state["service"].values():
        part["runs"] = part["start"] in ("auto", "delayed-auto")
    for kind, attribute in (("site", "serverAutoStart"), ("apppool", "autoStart")):
        for part in state[kind].values():
            part["runs"] = part.get(attribute, "true") == "true"


def nlb(state, verb):
    """Answers of `query` as in Microsoft's articles 812870 and 242242. Neither has the line of a host that drains or is stopped."""
    host = state["nlb"]
    say("WLBS Cluster Control Utility V2.6", "Cluster 10.77.0.9")
    if verb == "query":
        if host["runs"]:
            say("Host 2 has entered a converging state 3 time(s) since joining the cluster",
                "  and the last convergence completed at approximately: 11/21/2026 6:06:26 AM")
            mode = "converging" if moving(host) else "converged as DEFAULT"
            say(f"Host 2 {mode} with the following host(s) as part of the cluster:", "1, 2")
        elif moving(host):
            say("Host 2 draining: clients are still connected.")
        else:
            say("Host 2 is stopped.")
    elif not host.get("deaf"):
        host["runs"] = verb == "start"
        host["until"] = time.time() + {"start": state["slow"], "drainstop": host["open"], "stop": 0}[verb]


def at_work(state):
    parts = [part for kind in ("service", "site", "apppool") for part in state.get(kind, {}).values()]
    return any(part["runs"] and not part.get("others") for part in parts)


def main():
    path, tool, *arguments = sys.argv[1:]
    # Held until the end: each call writes all of the state.
    with open(f"{path}.lock", "ab") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        call(path, tool, arguments)


def call(path, tool, arguments):
    with open(path, encoding="utf-8") as file:
        state, _ = _json.make_scanner(Decoder)(file.read().lstrip(), 0)
    is_query = not arguments or arguments[0] in ("query", "qc", "list", "getkeyname")
    if not is_query:
        with open(f"{path}.told", "a", encoding="utf-8") as told:
            told.write(" ".join([tool, *arguments]) + "\n")
    tools = {"sc": sc, "appcmd": appcmd, "msiexec": msiexec, "cmd": cmd, "powershell": powershell, "shutdown": shutdown,
             "nlb": nlb, "reg": reg, "merge": merge}
    worked = at_work(state)
    status = tools[tool](state, *arguments)
    if is_query:
        sys.exit(status)
    if "process" in state and tool != "merge" and at_work(state) != worked:
        if os.spawnv(os.P_WAIT, state["process"], [state["process"], "stop" if worked else "start"]):
            sys.exit(1)
    with open(f"{path}.new", "w", encoding="utf-8") as file:
        json.dump(state, file)
    os.replace(f"{path}.new", path)
    sys.exit(status)
