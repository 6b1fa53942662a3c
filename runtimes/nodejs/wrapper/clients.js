'use strict';
// Determines the address and scheme of a request's client. runtimes/python/wrapper/clients.py explains the rules.

const { isIP } = require('node:net');
const { LOOPBACK, ORIGINAL_HOST, hostName } = require('./request_origins');

const FORWARDED_FOR = 'x-forwarded-for';
const UNKNOWN_ADDRESS = '0.0.0.0';
const OTHER_ADDRESS_HEADERS = ['forwarded', 'x-real-ip', 'true-client-ip', 'x-client-ip']; // frameworks prefer these

/** The rules for one function. */
class Clients {
  #trustedHeader;
  #publicScheme;
  #publicHost;

  constructor(env) {
    this.#trustedHeader = (env.FUNCTION_CLIENT_ADDRESS_HEADER ?? '').toLowerCase();
    const [scheme, rest = ''] = (env.FUNCTION_PUBLIC_URL ?? '').split('://');
    this.#publicScheme = scheme;
    this.#publicHost = hostName(rest.split('/', 1)[0]);
  }

  /** Correct the forwarding headers of a request, and make its socket match them. */
  identify(request, isInternal) {
    const { headers } = request;
    const host = hostName(headers[ORIGINAL_HOST] ?? headers.host ?? '');
    if (this.#publicHost && host === this.#publicHost) setHeader(request, 'x-forwarded-proto', this.#publicScheme);
    if (FORWARDED_FOR in headers) {
      const [trusted, last] = [this.#trustedHeader, FORWARDED_FOR].map((name) => lastEntry(headers[name]));
      if (isIP(trusted) && (trusted === last || !isInternal)) {
        for (const name of OTHER_ADDRESS_HEADERS) if (name in headers && name !== this.#trustedHeader) setHeader(request, name);
        setHeader(request, FORWARDED_FOR, trusted);
      } else if (!isIP(last) || (/^(?:(?:::ffff:)?127\.|::1$)/.test(last) && !LOOPBACK.has(host))) {
        setHeader(request, FORWARDED_FOR, `${headers[FORWARDED_FOR]}, ${UNKNOWN_ADDRESS}`);
      }
    }
    reportClient(request);
  }
}

/** Make the socket report an identified client, because frameworks read the address and the scheme there. */
function reportClient({ headers, socket }) {
  const peer = () => Reflect.get(Object.getPrototypeOf(socket), 'remoteAddress', socket)?.replace(/^::ffff:/, '');
  Object.defineProperty(socket, 'remoteAddress', { get: () => lastEntry(headers[FORWARDED_FOR]) || peer(), configurable: true });
  socket.encrypted = headers['x-forwarded-proto'] === 'https' || undefined;
}

function lastEntry(value) {
  return String(value ?? '').split(',').at(-1).trim();
}

/** Replace a header in both of its forms. Without a value, remove it. */
function setHeader({ headers, rawHeaders }, name, value) {
  let isStored = value === undefined;
  for (let index = rawHeaders.length - 2; index >= 0; index -= 2) {
    if (rawHeaders[index].toLowerCase() !== name) continue;
    if (isStored) rawHeaders.splice(index, 2, 'X-Removed', ''); // Node.js has stored the number of headers
    else rawHeaders[index + 1] = value;
    isStored = true;
  }
  if (!isStored) rawHeaders.push(name, value);
  if (value === undefined) delete headers[name];
  else headers[name] = value;
}

module.exports = { Clients, UNKNOWN_ADDRESS, reportClient, setHeader };
