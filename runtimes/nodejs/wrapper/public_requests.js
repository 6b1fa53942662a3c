'use strict';
// Guards a public function: requests from outside are no events, and may need a token or a signature.
//
// Such a request has passed the gateway for another host than the function's own in the cluster. Signatures are those of
// https://www.standardwebhooks.com, as for the platform's events.

const { createHmac, timingSafeEqual } = require('node:crypto');
const { problem } = require('./routes');
const { InvalidSettings } = require('./settings');

const TOKEN = /^[!-~]{16,}$/;
const KEY = /^whsec_(?:[A-Za-z0-9+/]{4}){6,}(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$/;
const TOLERANCE_SECONDS = 300;

/** Throws InvalidSettings for tokens or keys that are missing or would be guessed. */
class Guard {
  #inside;
  #tokens;
  #keys;

  constructor({ functionName, functionNamespace }, env) {
    this.#inside = new RegExp(`^(?:\\w+-)?${functionName}\\.${functionNamespace}(?:\\.svc(?:\\.[\\w.-]*)?|\\.localhost)?(?::\\d+)?$`, 'i');
    this.#tokens = secrets(env, 'FUNCTION_TOKEN_FROM', TOKEN, 'tokens of 16 characters or more');
    const keys = secrets(env, 'FUNCTION_SIGNATURE_FROM', KEY, 'whsec_ and base64 of 18 bytes or more');
    this.#keys = keys.map((each) => Buffer.from(each.slice('whsec_'.length), 'base64'));
  }

  /** Return the answer to a request by the gateway that must not go on; undefined: it may. */
  refusal({ headers, body }) {
    if (this.#inside.test(headers.host ?? '')) return undefined;
    if (/^application\/cloudevents/i.test(headers['content-type']) || Object.keys(headers).some((name) => /^ce[-_]/.test(name))) {
      return problem(403, 'CloudEvents do not come by a public address; send them to the platform');
    }
    if (!(this.#tokens.length || this.#keys.length) || this.#hasToken(headers) || this.#isSigned(headers, body)) return undefined;
    if (this.#tokens.length) return problem(401, 'send a valid token, as `Authorization: Bearer`', 'WWW-Authenticate', 'Bearer');
    return problem(401, 'sign the request as Standard Webhooks do, at most 5 minutes before');
  }

  #hasToken({ authorization = '' }) {
    const shown = /^bearer (.*)$/i.exec(authorization)?.[1] ?? '';
    return this.#tokens.some((each) => isEqual(shown, each));
  }

  #isSigned({ 'webhook-id': id, 'webhook-timestamp': at = '', 'webhook-signature': signatures = '' }, body) {
    if (!(id && /^\d+$/.test(at) && Math.abs(at - Date.now() / 1000) <= TOLERANCE_SECONDS)) return false;
    const right = this.#keys.map((key) => createHmac('sha256', key).update(`${id}.${at}.`, 'latin1').update(body).digest('base64'));
    return signatures.split(' ').some((shown) => right.some((each) => isEqual(shown, `v1,${each}`)));
  }
}

function isEqual(shown, right) {
  return shown.length === right.length && timingSafeEqual(Buffer.from(shown, 'latin1'), Buffer.from(right, 'latin1'));
}

/** Return the words of the variable that a setting names. */
function secrets(env, setting, form, allowed) {
  const name = env[setting];
  if (!name) return [];
  const found = (env[name] ?? '').trim().split(/\s+/);
  if (found.every((each) => form.test(each))) return found;
  throw new InvalidSettings(`${name} cannot guard the public address; allowed: ${allowed}, parted by spaces`);
}

module.exports = { Guard };
