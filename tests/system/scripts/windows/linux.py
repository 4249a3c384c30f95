"""Runs programs of Linux for those of Wine, which can start one but neither hear it nor wait for it.

    linux.py DRIVE     DRIVE is the directory that is C: there

A caller (src/bin/linux.rs) sends its environment, program and arguments, and gets exit code, output and errors; zeros stand between them.
"""
import os
import socketserver
import subprocess
import sys

# An exit status of Linux has eight bits. These are the codes of installers that end in them.
WHOLE = {code % 256: code for code in (1618, 1641, 3010)}


def on_linux(word: str) -> str:
    if word.startswith("--") and "=" in word:
        option, _, value = word.partition("=")
        return f"{option}={on_linux(value)}"
    # A path without a drive is on C: too.
    if not word.startswith(("C:", "/")) or "\\" not in word:
        return word
    path = word.removeprefix("C:").replace("\\", "/")
    return path if os.path.exists(path) else sys.argv[1] + path


class Call(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        words = [on_linux(word) for word in self.rfile.read().decode().split("\0")]
        given = {}
        while "=" in words[0]:
            name, _, value = words.pop(0).partition("=")
            if name not in ("", "TEMP", "TMP"):
                given[name] = on_linux(value)
        ran = subprocess.run(words, env=given | os.environ, stdin=subprocess.DEVNULL, capture_output=True, check=False)
        print(ran.returncode, *words, flush=True)
        self.wfile.write(b"\0".join([b"%d" % WHOLE.get(ran.returncode, ran.returncode), ran.stdout, ran.stderr]))


socketserver.ThreadingTCPServer(("127.0.0.1", 7439), Call).serve_forever()
