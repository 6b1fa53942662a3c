#!/bin/sh
# Runs backend.py on a temporary platform, which sends it signed outcomes.
set -eu
cd "$(dirname "$0")/../.."
make --silent .venv/.dev >&2 # includes standardwebhooks, which verifies the signatures

port=$(.venv/bin/python -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')
key=$(head -c 32 /dev/urandom | base64)
export OUTCOME_URL="http://127.0.0.1:$port/outcomes" OUTCOME_KEY="whsec_$key" PYTHONPATH=.

exec .venv/bin/kn-lambda run --config defaults=v0.5 \
  --config outcomeCallbackUri="$OUTCOME_URL" --config outcomeCallbackKey="$OUTCOME_KEY" \
  -- .venv/bin/python examples/customers/backend.py
