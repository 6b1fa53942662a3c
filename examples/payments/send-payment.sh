#!/bin/sh
# Sends a signed notification to the webhook, as the payment provider would.
set -eu
if [ $# -lt 3 ]; then
  echo "usage: $0 URL KEY PAYMENT_ID [CURRENCY]" >&2
  exit 2
fi
body=$(printf '{"id": "%s", "email": "ada@example.com", "cents": 1250, "currency": "%s"}' "$3" "${4:-EUR}")
signature=$(printf %s "$body" | openssl dgst -sha256 -hmac "$2" | sed 's/.* //')
curl -sS "${1%/}/payments" -H 'Content-Type: application/json' -H "X-Signature: $signature" -d "$body"
