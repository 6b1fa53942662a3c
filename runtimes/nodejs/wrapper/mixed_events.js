'use strict';
// Event data that also exposes the CloudEvent's attributes. Handlers receive it if HANDLER_EVENT is unset or `mixed`.
//
// Functions older than that variable rely on this. Attribute names that the data lacks (`event.source`, `event.type`,
// `event.data`, ...) resolve through its prototype to the envelope. Object.keys, spread and JSON see only the data.
// Arrays and buffers work the same way. Primitives cannot, so a handler whose source reads attribute names receives an
// object with them, and any other handler receives the value.

const { ATTRIBUTES } = require('./events');

// Not a WeakMap, whose garbage collection would cost more than the rest of an invocation.
const HIDDEN_STATE = Symbol('behind');

/** Exposes the attributes on an event's data. Assigning to a name creates an own property. */
class Event {}
for (const name of [...ATTRIBUTES, 'data', 'envelope']) {
  Object.defineProperty(Event.prototype, name, {
    get() {
      const { envelope, data } = this[HIDDEN_STATE] ?? { envelope: {} };
      return name === 'data' ? data : name === 'envelope' ? envelope : envelope[name];
    },
    set(value) {
      Object.defineProperty(this, name, { value, writable: true, enumerable: true, configurable: true });
    },
    configurable: true,
  });
}

const ARRAY_EVENT_PROTOTYPE = Object.create(Array.prototype, Object.getOwnPropertyDescriptors(Event.prototype));
const BUFFER_EVENT_PROTOTYPE = Object.create(Buffer.prototype, Object.getOwnPropertyDescriptors(Event.prototype));
for (const prototype of [ARRAY_EVENT_PROTOTYPE, BUFFER_EVENT_PROTOTYPE]) delete prototype.constructor;

/** Return a function that builds the event argument for a handler. */
function createEventFactory(handler) {
  const needsAttributes = readsAttributes(handler);
  return ({ envelope, data }) => createEvent(envelope, data, needsAttributes);
}

/**
 * Return the event argument. An event without data is an object without keys. `needsAttributes` is true if the handler
 * reads attribute names, which a primitive cannot provide.
 */
function createEvent(envelope, data, needsAttributes) {
  if (data !== undefined && !needsAttributes && (data === null || typeof data !== 'object')) return data;
  const event = typeof data === 'object' && data !== null ? data : {};
  // Costs three times as much after the next line.
  Object.defineProperty(event, HIDDEN_STATE, { value: { envelope, data: data ?? null } });
  const prototype = Array.isArray(event) ? ARRAY_EVENT_PROTOTYPE : Buffer.isBuffer(event) ? BUFFER_EVENT_PROTOTYPE : Event.prototype;
  return Object.setPrototypeOf(event, prototype);
}

/** Return whether a function's source reads attribute names from its first argument, or destructures it. */
function readsAttributes(handler) {
  const text = Function.prototype.toString.call(handler);
  const [, first = ''] = /^(?:async\b\s*)?(?:function\b\s*)?[\w$]*\s*\(?\s*([\w$]+|\{)/.exec(text) ?? [];
  if (first === '{') return true;
  const names = `(?:${[...ATTRIBUTES, 'data', 'envelope'].join('|')})`;
  const argument = `(?<![\\w$.])${first.replaceAll('$', '\\$')}`;
  return new RegExp(`${argument}\\s*\\??\\.\\s*${names}\\b|\\b${names}\\b[^{}]*\\}\\s*=\\s*${argument}\\b`).test(text);
}

module.exports = { createEventFactory };
