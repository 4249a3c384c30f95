#!/usr/bin/env python3
"""Asks for one page fifty times a second without retries, and prints a line each: `ok`, or `failed` and why.

    poll.py URL
"""

import http.client
import sys
import time
import urllib.request


def main(url: str) -> None:
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    while True:
        try:
            with direct.open(url, timeout=10) as answer:
                answer.read()
            print("ok", flush=True)
        except (OSError, http.client.HTTPException) as error:
            print("failed", error, flush=True)
        time.sleep(0.02)


if __name__ == "__main__":
    main(sys.argv[1])
