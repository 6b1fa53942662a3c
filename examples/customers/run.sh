#!/bin/sh
# Runs a backend on a temporary platform, which sends it signed outcomes.
set -eu
cd "$(dirname "$0")/../.."
make --silent .venv/.dev >&2 # includes standardwebhooks, which verifies the signatures

case "${1:-python}" in
python) set -- .venv/bin/python examples/customers/backend.py ;;
typescript)
  # Build a copy, because `pip install` would package a node_modules in examples/.
  mkdir -p .local/examples && cp -R examples/customers/typescript .local/examples
  (cd .local/examples/typescript && npm ci --silent --ignore-scripts && npm run --silent build) >&2
  set -- node .local/examples/typescript/dist/backend.js
  ;;
*) echo "unknown language $1; allowed: python, typescript" >&2 && exit 2 ;;
esac

port=$(.venv/bin/python -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')
key=$(head -c 32 /dev/urandom | base64)
export OUTCOME_URL="http://127.0.0.1:$port/outcomes" OUTCOME_KEY="whsec_$key" PYTHONPATH=.

exec .venv/bin/kn-lambda run \
  --config outcomeCallbackUri="$OUTCOME_URL" --config outcomeCallbackKey="$OUTCOME_KEY" \
  --config functionSharedSources=chain -- "$@" examples/customers/blocks.json
