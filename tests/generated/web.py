"""The balancer, and the user who writes through it."""

import http.client
import json
import socket
import threading
import time
import uuid
from typing import Any

from .hosts import BALANCER, MEMBERS, Host, listens, wait_for


def start_balancer(server: Host) -> None:
    own_paths = server.write("haproxy.paths", "")
    configuration = f"""global
    nbthread 1
    maxconn 100
    stats socket ipv4@{BALANCER}:9999 level admin
defaults
    mode http
    timeout connect 5s
    timeout client 30s
    timeout server 30s
    timeout check 20s
listen shop
    bind {BALANCER}:80
    balance roundrobin
    option httpchk GET /health
    http-request return status 200 if {{ path -f {own_paths} }}
    http-response set-header Member %s
"""
    configuration += "".join(f"    server {name} {address}:8080 check inter 1s rise 1 fall 3\n" for name, address in MEMBERS.items())
    server.start("haproxy", "haproxy", "-f", server.write("haproxy.cfg", configuration))
    wait_for("HAProxy", lambda: listens(BALANCER, 9999))


def answer_health_in_balancer(server: Host) -> None:
    with socket.create_connection((BALANCER, 9999), timeout=20) as balancer:
        balancer.sendall(f"add acl {server.files}/haproxy.paths /health\n".encode())
        balancer.recv(100)


def request(method: str, path: str) -> dict[str, Any]:
    connection = http.client.HTTPConnection(BALANCER, timeout=30)
    try:
        connection.request(method, path)
        response = connection.getresponse()
        if response.status != 200:
            return {"error": f"{response.status} {response.read(200)!r}"}
        return json.load(response) | {"member": response.getheader("Member")}
    except (OSError, http.client.HTTPException) as error:
        return {"error": repr(error)}
    finally:
        connection.close()


def served() -> dict[str, str]:
    """The release of each member that users reach."""
    # HAProxy may give a member that has just returned many requests in a row.
    answers = [request("GET", "/") for _ in range(30 * len(MEMBERS))]
    return {answer["member"]: answer["release"] for answer in answers if "error" not in answer}


def start_user(server: Host) -> None:
    def write_notes() -> None:
        with (server.logs / "user-requests.log").open("w") as log:
            while True:
                token = uuid.uuid4().hex
                print(json.dumps({"token": token, "at": time.time()} | request("POST", f"/notes/{token}")), file=log, flush=True)
                time.sleep(0.25)

    threading.Thread(target=write_notes, daemon=True).start()
