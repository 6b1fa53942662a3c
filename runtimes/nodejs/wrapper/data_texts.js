'use strict';
// Finds the original text of an event's JSON data, so that a web application gets all digits of fractions. No I/O.

const { INVOKE_PREFIX } = require('./events');

const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\],:]/g;

/** JSON as its sender wrote it. */
class JsonText {
  constructor(text) {
    this.text = text.replace(/^\ufeff/, '');
  }
}

/** Return a valid event's data as JsonText if it may have numbers. An invocation's payload stays parsed. */
function restoreText({ envelope, data }, { headers, body }) {
  const mayHaveNumbers = typeof data === 'number' || (typeof data === 'object' && data && !Buffer.isBuffer(data));
  if (!mayHaveNumbers || envelope.type.startsWith(INVOKE_PREFIX) || 'content-encoding' in headers) return data === undefined ? {} : data;
  if (!/^application\/cloudevents/i.test(headers['content-type'])) return new JsonText(body.toString());
  const members = readMembers(body.toString());
  const encoded = JSON.parse(members.get('data_base64') ?? 'null');
  return new JsonText(encoded ? Buffer.from(encoded, 'base64').toString() : members.get('data').trim());
}

function readMembers(text) {
  const members = new Map();
  let depth = 0;
  let previous, name, start;
  for (const { 0: token, index } of text.matchAll(TOKEN)) {
    if (depth === 1 && token === ':') [name, start] = [JSON.parse(previous), index + 1];
    if (depth === 1 && (token === ',' || token === '}')) members.set(name, text.slice(start, index));
    if (token === '{' || token === '[') depth++;
    if (token === '}' || token === ']') depth--;
    previous = token;
  }
  return members;
}

module.exports = { JsonText, restoreText };
