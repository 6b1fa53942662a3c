#!/bin/sh
# Runs `go` with the additions to the standard library that are in this folder. The project's code is unchanged.
#
# Two additions wrap one method each, so the original gets another name. If a Go release changes a signature below, the
# build fails with a duplicate method.
set -e
here=$(cd "$(dirname "$0")" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# Go refuses overlays inside its module cache, where it keeps downloaded toolchains. A link hides that location.
ln -s "$(go env GOROOT)" "$work/go"
net=$work/go/src/net
sed 's/^\(func (lc \*ListenConfig)\) Listen(/\1 listenAsRequested(/' "$net/dial.go" >"$work/dial.go"
sed 's/^\(func (sh serverHandler)\) ServeHTTP(/\1 serveAsReceived(/' "$net/http/server.go" >"$work/server.go"
cat >"$work/overlay.json" <<END
{"Replace": {
  "$net/dial.go": "$work/dial.go", "$net/knative_lambda.go": "$here/listen.go",
  "$net/http/server.go": "$work/server.go", "$net/http/knative_lambda.go": "$here/serve.go",
  "$work/go/src/log/slog/z_knative_lambda.go": "$here/logs.go"
}}
END
command=$1
shift
GOROOT=$work/go GOTOOLCHAIN=local "$work/go/bin/go" "$command" -overlay "$work/overlay.json" "$@"
