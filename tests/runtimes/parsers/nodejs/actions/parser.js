'use strict';
// Does what the event asks for: the Node.js third of the conformance suite's parser.

const fs = require('node:fs');
const { setTimeout: sleep } = require('node:timers/promises');

const raise = (properties) => {
  throw Object.assign(new Error('raised'), properties);
};

const actions = {
  echo: (event) => ({ data: event.value }),
  facts: (event, context) => ({
    function: context.functionName,
    namespace: context.functionNamespace,
    third_party: context.thirdPartyId,
    parser: context.parserId,
    invocation: context.invocationId,
    correlation: context.correlationId,
    traceparent: context.trace.traceparent,
    cold_start: context.coldStart,
    remaining: context.remainingSeconds(),
  }),
  attributes: (event, { event: { id, source, type, subject = null } }) => ({ id, source, type, subject }),
  metadata: (event, context) => context.metadata,
  validation: () => new Array(-1),
  runtime: () => raise({}),
  network: () => raise({ code: 'ECONNREFUSED' }),
  exhausted: () => raise({ code: 'ENOSPC' }),
  permission: () => raise({ code: 'EACCES' }),
  read_only: () => raise({ code: 'EROFS', path: 'seen.txt' }),
  read_only_database: () => raise({ message: 'attempt to write a readonly database' }),
  retryable: () => raise({ retryable: true }),
  permanent: () => raise({ code: 'ECONNRESET', retryable: false }),
  exit: () => process.exit(3),
  not_json: () => ({ value: NaN }),
  nothing: () => undefined,
  repeat: (event) => event.text.repeat(event.times),
  log(event, context) {
    console.log('printed');
    context.logger.warning('logged', { n: event.n, level: 'gold', duration_ms: 5 });
  },
  async hold(event) {
    console.log('holding');
    while (!fs.existsSync(event.until)) await sleep(25);
    return event.value ?? 'finished';
  },
  late: (event) => sleep(event.seconds * 1000),
  hang({ resting }) {
    console.log('hanging');
    for (;;) if (resting) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 50);
  },
  fill() {
    for (const all = []; ; ) all.push(new Array(1e4).fill(all.length));
  },
  die: () => process.kill(process.pid, 'SIGKILL'),
};

exports.handler = (event, context) => actions[event.do](event, context);
