# Runs the interpreter's command, which is in the arguments. This shell stays, because it reaps the orphans that a
# container's first process inherits while it waits. Node.js cannot.
#
# With secrets, the command is the relay of redacted_output.js. It keeps NODE_OPTIONS for its child, because Node.js runs
# preloaded modules before the wrapper, where their output could not be redacted. Its pipes are opened here, to be this
# shell's output too, because scripts log to /proc/1/fd/1.
open_pipes() {
  command -p mkfifo "$1/1" "$1/2" && exec 3<>"$1/1" 4<>"$1/2" 5<"$1/1" 6<"$1/2" && command -p rm -r "$1"
}

if [ -n "$KNATIVE_LAMBDA_SECRETS" ]; then
  # TMPDIR may name a folder that does not exist yet.
  open_pipes "$(command -p mktemp -d 2>/dev/null || command -p mktemp -d /tmp/output-XXXXXX)" || exit
  export KNATIVE_LAMBDA_NODE_OPTIONS="$NODE_OPTIONS"
  unset NODE_OPTIONS
  exec 7>&1 8>&2 >&3 2>&4
  "$@" >&7 2>&8 &
else
  "$@" &
fi
child=$!
for signal in TERM INT HUP QUIT USR1 USR2; do
  trap "interrupted=1; kill -s $signal $child 2>/dev/null" "$signal"
done
# A signal interrupts `wait`.
while :; do
  interrupted=
  wait "$child"
  status=$?
  [ -n "$interrupted" ] && [ "$status" -gt 128 ] || exit "$status"
done
