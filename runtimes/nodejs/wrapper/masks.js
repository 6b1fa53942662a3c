'use strict';
// Takes the values of named fields out of a call before it is kept, as runtimes/python/wrapper/masks.py does. Pure.

const MASKED = 'masked';
const SHORTEST = 4; // shorter texts are parts of too many others to be looked for
const PARAMETER = /(^|[?&])([\w.-]+)=([^&]*)/g;

/** Return a call without these fields' values and these texts. With names, only JSON is kept of bodies. */
function masked(call, names, secrets) {
  const mask = new Mask(names, secrets);
  // The first time finds the texts.
  for (let time = 0; time < 2; time++) {
    call.subject &&= mask.of(call.subject, 'subject');
    for (const name in call.headers) call.headers[name] = mask.of(call.headers[name], name.replace(/^ce-/, ''));
    if (call.error) call.error.message = mask.of(call.error.message);
    for (const request of call.requests ?? []) {
      [request.url, request.body] = mask.of([request.url, request.body]);
      mask.bodies(request, 'answer');
    }
    mask.bodies(call, 'body', 'answer');
  }
  return call;
}

class Mask {
  #names;
  #texts;

  constructor(names, secrets) {
    this.#names = new Set(names.length ? [...names, 'data_base64'] : []);
    this.#texts = new Set(secrets);
  }

  /** Mask bodies in their place; one in which no field can be found goes. */
  bodies(holder, ...keys) {
    for (const key of keys.filter((each) => holder[each])) {
      try {
        holder[key] = JSON.stringify(this.of(JSON.parse(holder[key])));
      } catch {
        if (this.#names.size) delete holder[key];
        else if (typeof holder[key] === 'string') holder[key] = this.#text(holder[key]);
      }
    }
  }

  /** Return a value that has this name, masked. */
  of(value, name = '', within = false) {
    const hides = within || this.#names.has(name.toLowerCase());
    if (Array.isArray(value)) return value.map((each) => this.of(each, '', hides));
    if (typeof value === 'object' && value) {
      return Object.fromEntries(Object.entries(value).map(([key, each]) => [key, this.of(each, key, hides)]));
    }
    if (typeof value !== 'string') return hides && typeof value === 'number' ? 0 : value;
    if (hides) this.#texts.add(value);
    return hides ? MASKED : this.#text(value);
  }

  #text(whole) {
    if (/^[{[]/.test(whole)) {
      try {
        const inner = JSON.parse(whole);
        const hidden = JSON.stringify(this.of(inner));
        return hidden === JSON.stringify(inner) ? whole : hidden;
      } catch {
        // it only looked like JSON
      }
    }
    let text = whole;
    for (const each of [...this.#texts].sort((one, other) => other.length - one.length)) {
      if (each.length >= SHORTEST) text = text.replaceAll(each, MASKED).replaceAll(encodeURIComponent(each.toWellFormed()), MASKED);
    }
    return text.replace(PARAMETER, (found, before, name) => (this.#names.has(name.toLowerCase()) ? `${before}${name}=${MASKED}` : found));
  }
}

module.exports = { masked };
