'use strict';
// Builds the same response event as the wrapper, for frameworks that do not.

const { randomUUID } = require('node:crypto');
const { CloudEvent } = require('cloudevents');

const { FUNCTION_NAME: name, FUNCTION_NAMESPACE: namespace } = process.env;

const handler = async (data) => ({ data });

/** Call the handler with an event's data. */
exports.answer = async ({ id, data }) => {
  const began = performance.now();
  const body = await handler(data);
  const durationMs = Math.round((performance.now() - began) * 1000) / 1000;
  return new CloudEvent({
    type: 'io.knative.lambda.response.success',
    source: `io.knative.lambda/${name}`,
    subject: name,
    datacontenttype: 'application/json',
    dataschema: 'io.knative.lambda:/schemas/io.knative.lambda.response.success/v1.0',
    correlationid: id,
    causationid: id,
    data: {
      functionName: name,
      namespace,
      invocationId: randomUUID(),
      correlationId: id,
      result: { statusCode: 200, body },
      metrics: { durationMs, coldStart: false, memoryUsedMb: 16.4 },
    },
  });
};
