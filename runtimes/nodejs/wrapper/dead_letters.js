'use strict';
// Attaches a permanently rejected event to the response, because the Broker would otherwise lose it. No I/O.
//
// The eventing-rabbitmq dispatcher treats such a response as a successful delivery and publishes it to the Broker. The
// Broker routes it to the dead-letter sink, which stores the event.

const { DIRECT_TYPE, unquote } = require('./events');
const { MAX_DELIVERY_BYTES } = require('./limits');

const HEADER = ['ce-deadletter', 'true']; // the dead-letter sink's Trigger filters on this

/**
 * Attach the event to a permanent rejection, and return any other response unchanged. A 5xx is retried and eventually
 * dead-lettered, and a direct caller sees the response.
 */
function attachRejectedEvent(response, { headers, body }) {
  const { status } = response;
  const isDelivered = (headers['ce-type'] ?? DIRECT_TYPE) !== DIRECT_TYPE;
  if (!isDelivered || status < 400 || status >= 500 || body.length > MAX_DELIVERY_BYTES) return response;
  const attributes = Object.entries(headers).filter(([name]) => name.startsWith('ce-'));
  const event = {
    ...Object.fromEntries(attributes.map(([name, value]) => [name.slice(3), unquote(value)])),
    datacontenttype: headers['content-type'],
    data_base64: body.toString('base64'),
  };
  const deadLetter = JSON.stringify({ status, event });
  return { status, headers: [...response.headers, ...HEADER], body: `${response.body.slice(0, -1)},"deadLetter":${deadLetter}}` };
}

module.exports = { attachRejectedEvent };
