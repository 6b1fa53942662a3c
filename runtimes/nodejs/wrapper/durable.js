'use strict';
// Forwards events for durable functions to the control plane, which starts a run for each. No I/O.
//
// The control plane then invokes the handler repeatedly with the run's history.

const { DIRECT_TYPE } = require('./events');
const { stringifyAsSent } = require('./exact_json');
const { quote } = require('./replies');

const DIRECT_INVOCATION_ERROR = 'a durable function cannot be called directly; use `kn-lambda invoke` or send an event';

/** Return the reply that makes the Broker forward an event to the control plane. Undefined for a direct invocation. */
function forwardToControlPlane(context, data = {}) {
  const { event, trace } = context;
  if (event.type === DIRECT_TYPE) return undefined;
  const isBytes = data instanceof Uint8Array;
  const invocation = {
    functionName: context.parserId,
    namespace: context.thirdPartyId,
    correlationId: context.correlationId,
    metadata: { ...context.metadata, event: { type: event.type, subject: event.subject ?? '' } },
    payload: isBytes ? Buffer.from(data).toString('base64') : data,
    isBase64Encoded: isBytes,
  };
  const attributes = {
    specversion: '1.0',
    id: event.id,
    source: event.source,
    type: 'io.knative.lambda.invoke.async',
    correlationid: context.correlationId,
    traceparent: trace.traceparent,
    tracestate: trace.tracestate,
    time: event.time,
  };
  const headers = ['Content-Type', 'application/json'];
  for (const [name, value] of Object.entries(attributes)) if (value) headers.push(`ce-${name}`, quote(value));
  return { status: 200, headers, body: stringifyAsSent(invocation) };
}

/** Return an invocation's outcome for metrics and spans. The SDK returns a failed run as a value. */
function readRunOutcome(outcome) {
  const output = outcome.result?.includes('"FAILED"') ? JSON.parse(outcome.result) : null;
  if (output?.Status !== 'FAILED') return outcome;
  const message = `${output.Error?.ErrorType ?? 'Error'}: ${output.Error?.ErrorMessage ?? 'the run failed'}`;
  return { failure: { kind: 'runtime', message }, seconds: outcome.seconds };
}

module.exports = { DIRECT_INVOCATION_ERROR, forwardToControlPlane, readRunOutcome };
