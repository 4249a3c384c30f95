#!/usr/bin/env python3
"""Asks a cluster for its status over gRPC, as docs/reference/api.md says.

    python3 -m venv venv && venv/bin/pip install grpcio grpcio-tools
    venv/bin/python deploy/sample/client.py CONTEXT NODE=HOST:PORT...

CONTEXT is a person's context file, such as ~/.config/lockkeeper/library.toml. The first node that answers is enough.
"""

from __future__ import annotations

import json
import sys
import tomllib
from pathlib import Path

import grpc

# Where the messages are described: proto/proto of the source.
sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "proto/proto"))


def main(context: str, *nodes: str) -> None:
    messages, services = grpc.protos_and_services("lockkeeper/v1/operator.proto")
    file = Path(context).expanduser()
    names = tomllib.loads(file.read_text())
    authority, pair = ((file.parent / names[key]).read_bytes() for key in ("ca", "certificate"))
    credentials = grpc.ssl_channel_credentials(root_certificates=authority, private_key=pair, certificate_chain=pair)
    for node in nodes:
        name, _, address = node.partition("=")
        # An agent's certificate names the node, not its address.
        with grpc.secure_channel(address, credentials, [("grpc.ssl_target_name_override", name)]) as channel:
            try:
                answer = services.OperatorStub(channel).Status(messages.OperatorViewRequest(), timeout=10)
            except grpc.RpcError as error:
                print(f"{node}: {error.code().name}: {error.details()}", file=sys.stderr)
                continue
        status = json.loads(answer.json)
        for member in status["members"]:
            print(member["name"], member["app_version"] or "-", member["agent_version"])
        print("rollout:", status["rollout"]["state"] if status["rollout"] else "none")
        return
    sys.exit("no node answered")


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    main(*sys.argv[1:])
