# Runs the interpreter's command, which is in the arguments.
#
# With secrets, the first process is the relay of redacted_output.py. It starts with -S, because Python runs
# `sitecustomize` and .pth files before the wrapper, where their output could not be redacted.
if [ -n "$KNATIVE_LAMBDA_SECRETS" ]; then
  python=$1
  shift
  exec "$python" -S "$@"
fi

# Otherwise this shell stays, because it reaps the orphans that a container's first process inherits while it waits.
# The runtime cannot: it would take the exit statuses of the function's own children.
"$@" &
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
