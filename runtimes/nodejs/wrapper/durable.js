'use strict';
// Durable functions: events for them go back to the platform, which begins a run of each. Pure.
//
// The platform calls the handler itself, again and again, with what its run has done so far.

const { DIRECT_TYPE } = require('./events');
const { quote } = require('./replies');

const REFUSAL = 'a durable function cannot be called directly; use `kn-lambda invoke` or send an event';

/** Return the answer by which the Broker hands an event to the platform; undefined for a direct call. */
function passedOn(context, data) {
  const { event, trace } = context;
  if (event.type === DIRECT_TYPE) return undefined;
  const isBytes = data instanceof Uint8Array;
  const call = {
    functionName: context.parserId,
    namespace: context.thirdPartyId,
    correlationId: context.correlationId,
    metadata: { ...context.metadata, event: { type: event.type, subject: event.subject ?? '' } },
    payload: isBytes ? Buffer.from(data).toString('base64') : (data ?? null),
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
  return { status: 200, headers, body: JSON.stringify(call) };
}

module.exports = { REFUSAL, passedOn };
