#!/usr/bin/env python3
"""load.py over TLS, with users who wait a minute and enough of them to keep the rate while requests are held."""
import http.client
import select
import ssl

import load

# The bed's certificate is self-signed.
TLS = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
TLS.check_hostname, TLS.verify_mode = False, ssl.CERT_NONE


class User(load.User):
    seconds = 60

    def ask(self, *request: object) -> tuple:
        # As any connection pool does, it sends nothing on a connection that the other side has closed.
        if self.connection and self.connection.sock:
            readable = select.poll()
            readable.register(self.connection.sock, select.POLLIN)
            if readable.poll(0):
                self.close()
        return super().ask(*request)

    def connect(self) -> http.client.HTTPSConnection:
        return http.client.HTTPSConnection(self.address[0], timeout=self.seconds, context=TLS)


class Load(load.Load):
    person = User


if __name__ == "__main__":
    load.HANDS, load.BACKLOG = 600, 1200
    load.main(Load)
