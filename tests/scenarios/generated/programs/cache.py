#!/usr/bin/python3 -B
"""Stands in for Redis. It keeps each command in a file, so the oracle sees whether a trial reached the live one."""

import socketserver


class Handler(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        for command in self.rfile:
            with open("/srv/data/cache", "ab") as file:
                file.write(command)
            self.wfile.write(b"+OK\r\n")


socketserver.TCPServer(("0.0.0.0", 6379), Handler).serve_forever(60)
