"""What every stand-in's node has: a voice, a log of what really happened, a database, and an end at once."""
import json
import os
import signal
import socket
import threading
import time
import uuid

import psycopg2


class Node:
    def __init__(self, product, version):
        self.product, self.version = product, version
        self.host, self.boot = socket.gethostname(), uuid.uuid4().hex[:8]
        self.up, self.stopping = threading.Event(), threading.Event()
        self.about, self.lived = {}, False

    def log(self, text, level="INFO"):
        print(f"{time.strftime('%F %T')} {level} [{self.host}] {text}", flush=True)

    def event(self, event, **more):
        """For the checker: what really happened, whatever anybody believes."""
        line = {"t": time.time(), "node": self.host, "boot": self.boot, "version": self.version,
                **self.about, "event": event, **more}
        with open(f"/var/log/{self.product}/events.jsonl", "a", encoding="utf-8") as out:
            out.write(json.dumps(line) + "\n")

    def fail(self, code, text):
        self.log(text, "ERROR")
        self.event("failed", code=code)
        os._exit(code)  # other threads hold sockets; the product's process is gone as well

    def connect(self, place, name, user, password):
        host, _, port = place.partition(":")
        try:
            connection = psycopg2.connect(host=host, port=port or 5432, dbname=name, user=user, password=password,
                                          application_name=self.product, connect_timeout=5)
        except psycopg2.OperationalError as error:
            if self.lived:
                raise
            # Without its database it does not start.
            self.log(f"The database cannot be reached: {str(error).strip().splitlines()[0]}", "ERROR")
            self.event("refused")
            os._exit(13)
        connection.autocommit = True
        return connection

    def serve(self, port, answer):
        """`answer(path)` is a status and a text."""
        # Takes as long to load as all the rest, and most calls of a product serve nobody.
        import http.server

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_GET(self):
                status, text = answer(self.path)
                body = (text if isinstance(text, str) else json.dumps(text)).encode()
                self.send_response(status)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, *_):
                pass

        server = http.server.ThreadingHTTPServer(("", port), Handler)
        threading.Thread(target=server.serve_forever, daemon=True).start()

    def begin(self):
        """From here on SIGTERM ends it in its own time."""
        # Not by a handler: Python runs that in the main thread, which sleeps on if the signal went to another one.
        signals, wakeup = os.pipe()
        os.set_blocking(wakeup, False)
        signal.set_wakeup_fd(wakeup)
        signal.signal(signal.SIGTERM, lambda *_: None)

        def stop_on_signal():
            os.read(signals, 1)
            self.stopping.set()

        threading.Thread(target=stop_on_signal, daemon=True).start()
        self.event("start")

    def live(self, work, every=0.4):
        """Answers, and works whether or not users come, until it is told to stop."""
        self.lived = True
        if not self.stopping.is_set():
            # In this order: whoever hears that it is up may start the next one before a line is written.
            self.event("ready")
            self.up.set()
            threading.Thread(target=self.repeat, args=(work, every)).start()
        self.stopping.wait()
        self.up.clear()
        time.sleep(0.2)
        self.event("stop")

    def repeat(self, work, every):
        cursor = None
        while not self.stopping.wait(every):
            try:
                cursor = work(cursor)
            except psycopg2.Error as error:
                self.log(f"background work: {str(error).strip().splitlines()[0]}", "WARN")
                cursor = None


def pairs(path):
    """`key=value`, line by line."""
    with open(path, encoding="utf-8") as lines:
        return dict(line.rstrip("\n").split("=", 1) for line in lines if "=" in line)
