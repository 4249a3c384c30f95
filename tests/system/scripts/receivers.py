"""Targets for notices on loopback: mail servers (aiosmtpd), an HTTPS webhook and a proxy (tinyproxy).

    receivers.py DIRECTORY PROXY_PORT

Writes certificates to DIRECTORY, prints the servers' addresses as one line of JSON, and runs until its input is closed.
Whatever a server receives is a line of JSON in DIRECTORY/received.
"""

import asyncio
import json
import os
import ssl
import subprocess
import sys
import threading
from email import message_from_bytes, policy
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from aiosmtpd.smtp import SMTP, AuthResult, Envelope, LoginPassword, Session


def record(**entry: object) -> None:
    with open("received", "a") as file:
        file.write(json.dumps(entry) + "\n")


def certificate(name: str, options: str = "") -> ssl.SSLContext:
    command = f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN={name} -keyout {name}.key -out {name}.pem {options}"
    subprocess.run(command.split(), check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(f"{name}.pem", f"{name}.key")
    return context


class Mailbox:
    """Refuses bea@ until the file `bea` exists."""

    def __init__(self, name: str) -> None:
        self.name = name

    def login(self, _server: SMTP, _session: Session, _envelope: Envelope, mechanism: str, given: LoginPassword) -> AuthResult:
        record(kind="login", server=self.name, mechanism=mechanism)
        return AuthResult(success=given == (b"lk", b"s3cret"), handled=False)

    async def handle_RCPT(self, _server: SMTP, _session: Session, envelope: Envelope, address: str, _options: list[str]) -> str:
        if address.startswith("bea@") and not Path("bea").exists():
            return "550 5.1.1 no such user"
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_DATA(self, server: SMTP, _session: Session, envelope: Envelope) -> str:
        mail = message_from_bytes(envelope.content, policy=policy.strict)
        tls = server.transport.get_extra_info("ssl_object") is not None
        record(kind="mail", server=self.name, to=envelope.rcpt_tos, tls=tls, headers=dict(mail.items()), text=mail.get_content())
        return "250 OK"


class Hook(BaseHTTPRequestHandler):
    """Like many small servers, it sends neither Content-Length nor a TLS close_notify."""

    def do_POST(self) -> None:
        record(kind="hook", path=self.path, body=json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
        self.send_response(307 if self.path.startswith("/moved") else 200)
        self.send_header("Location", "/elsewhere")
        self.end_headers()


async def main() -> None:
    os.chdir(sys.argv[1])
    Path("received").touch()
    certificate("ca")
    issued = "-CA ca.pem -CAkey ca.key -addext basicConstraints=CA:FALSE -addext subjectAltName="
    signed = certificate("signed", issued + "IP:127.0.0.1")
    ports = {"proxy": int(sys.argv[2])}

    async def smtp(name: str, implicit: ssl.SSLContext | None = None, **options: object) -> None:
        box = Mailbox(name)
        server = await asyncio.get_running_loop().create_server(
            lambda: SMTP(box, hostname=name, authenticator=box.login, **options), "127.0.0.1", 0, ssl=implicit
        )
        ports[name] = server.sockets[0].getsockname()[1]

    await smtp("clear", auth_require_tls=False)
    await smtp("login_only", tls_context=signed, auth_required=True, auth_exclude_mechanism=["PLAIN"])
    await smtp("self_signed", tls_context=certificate("self"))
    await smtp("other_name", tls_context=certificate("other", issued + "DNS:mail.example"))
    await smtp("implicit", signed, auth_require_tls=False)
    hook = ThreadingHTTPServer(("127.0.0.1", 0), Hook)
    hook.socket = signed.wrap_socket(hook.socket, server_side=True)
    ports["hook"] = hook.server_port
    threading.Thread(target=hook.serve_forever, daemon=True).start()
    log = Path("proxy.log")
    Path("proxy.conf").write_text(f'Listen 127.0.0.1\nPort {ports["proxy"]}\nBasicAuth lk s3cret\nLogFile "{log}"\nLogLevel Info\n')
    proxy = subprocess.Popen(["tinyproxy", "-d", "-c", "proxy.conf"], stdout=sys.stderr)
    try:
        while not (log.exists() and "Accepting connections" in log.read_text()):
            assert proxy.poll() is None, "tinyproxy ended"
            await asyncio.sleep(0.05)
        print(json.dumps({name: f"127.0.0.1:{port}" for name, port in ports.items()}), flush=True)
        await asyncio.to_thread(sys.stdin.read)
    finally:
        proxy.kill()


asyncio.run(main())
