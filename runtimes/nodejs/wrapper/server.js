'use strict';
// The HTTP server around the application: node:http with limits, one request after the other on a connection.

const http = require('node:http');
const logs = require('./logs');
const { filterHeaders } = require('./response_headers');

const MAX_CONNECTIONS = 512;
// Pieces of a body that are joined before its end: a million small ones would take a hundred times its memory.
const JOINED_PIECES = 1024;
const UNVERIFIED_BODY_MS = 10_000; // for a body whose signature can be checked only at its end
const UNVERIFIED_BODIES = 4; // all such bodies together may take as much memory as this many of the largest size
const SMALL_BODY_BYTES = 64 * 1024; // read even when that memory is used up, so that large bodies cannot block small ones
const LINGER_IDLE_MS = 1000; // how long the rest of a rejected body is awaited while nothing comes
const SINGLE = new Set([
  'authorization', 'content-encoding', 'content-length', 'content-type', 'expect', 'host',
  'transfer-encoding', 'x-correlation-id',
]);
const AUTHORITY = /^https?:\/\/[^/?]+\/?/i; // before the path, in a target as for a proxy
const OPTIONS = {
  maxHeaderSize: 32 * 1024,
  headersTimeout: 10_000,
  requestTimeout: 70_000,
  keepAliveTimeout: 120_000,
  connectionsCheckingInterval: 1000,
  noDelay: true,
};
const REFUSALS = {
  ERR_HTTP_REQUEST_TIMEOUT: [408, 'Request Timeout', 'the request did not arrive in time'],
  HPE_HEADER_OVERFLOW: [431, 'Request Header Fields Too Large', 'the request headers exceed 32768 bytes'],
};

/**
 * A request that takes its body from the parser as it comes and goes through its headers once. As the stream that it is
 * otherwise, with a buffer, ticks and events, it costs a small call more than all else that the wrapper does.
 * `push` is documented; that the parser calls it is not. So run tests/runtimes on each new line of Node.js.
 */
class Incoming extends http.IncomingMessage {
  #headers;
  problem = ''; // why the headers cannot be taken
  // Takes each piece of the body, and null at its end: { received(request, piece) }. Not a closure for each request: V8
  // would keep its garbage until the next full collection, which doubles the memory.
  receiver = null;
  response = null;
  admission = null;
  pieces = [];
  joined = 0; // how many of them are joined ones
  size = 0;

  /** The headers by lower-case name, repeated ones joined. */
  get headers() {
    return (this.#headers ??= this.#join(this.rawHeaders));
  }

  /** Called by the parser with each piece of the body; true asks for more. */
  push(piece) {
    this.receiver?.received(this, piece);
    return true;
  }

  /** Nothing was kept that could flow. */
  resume() {
    return this;
  }

  #join(raw) {
    const headers = {};
    for (let index = 0; index < raw.length; index += 2) {
      const name = raw[index].toLowerCase();
      if (!Object.hasOwn(headers, name)) headers[name] = raw[index + 1];
      else if (SINGLE.has(name) || name.startsWith('ce-')) this.problem ||= `the header ${name} is duplicated`;
      else headers[name] += (name === 'cookie' ? '; ' : ', ') + raw[index + 1];
    }
    if (headers.host?.includes(' ')) this.problem ||= 'the Host header is invalid';
    return headers;
  }
}

/**
 * Serves one application: a function of { method, path, headers, body, caller } and a callback that takes
 * { status, headers, body } with headers as a flat array of names and values. `caller.destroyed` says whether it has gone.
 *
 * `guard.admit(request, path)` sees each request before its body is read. It returns a response, or these conditions:
 * - sharedDomain: the domain that the response must not set cookies for; empty: none.
 * - isPreflight: it is an unauthenticated CORS preflight; only the status and CORS headers of the response are sent.
 * - verify: checks the body, and returns the rejection if it is not authentic.
 */
class Server {
  #application;
  #guard;
  #maxBodyBytes;
  #server;
  #sockets = new Set();
  #draining = false;
  #unverified = new Map(); // the timers of requests whose signature is not checked yet

  constructor(application, guard, maxBodyBytes) {
    this.#application = application;
    this.#guard = guard;
    this.#maxBodyBytes = maxBodyBytes;
    this.#server = http.createServer({ ...OPTIONS, IncomingMessage: Incoming }, (request, response) => {
      this.#read(request, response);
    });
    this.#server.maxHeadersCount = 0; // their length is limited; beyond this number they would be dropped
    this.#server.on('checkContinue', (request, response) => {
      this.#read(request, response);
      if (request.receiver === this) response.writeContinue();
    });
    this.#server.on('connection', (socket) => this.#connected(socket));
    this.#server.on('clientError', refuse);
  }

  /** Listen and return the port. Rejects with the system's error. */
  listen(host, port) {
    return new Promise((resolve, reject) => {
      this.#server.once('error', reject);
      this.#server.listen({ host, port, backlog: 512 }, () => resolve(this.#server.address().port));
    });
  }

  /**
   * Accept nothing new, let idle peers go, and wait until every request is answered; false when that took longer
   * than the time given.
   */
  drain(seconds) {
    this.#draining = true;
    return new Promise((resolve) => {
      const timer = setTimeout(() => resolve(false), seconds * 1000);
      this.#server.close(() => {
        clearTimeout(timer);
        resolve(true);
      });
      this.#server.closeIdleConnections();
      for (const socket of this.#sockets) if (socket.bytesRead === 0) socket.destroy();
    });
  }

  #connected(socket) {
    if (this.#sockets.size >= MAX_CONNECTIONS) {
      socket.end('HTTP/1.1 503 Service Unavailable\r\nRetry-After: 1\r\nContent-Length: 0\r\nConnection: close\r\n\r\n');
      return;
    }
    this.#sockets.add(socket);
    socket.on('close', () => this.#sockets.delete(socket));
  }

  #read(request, response) {
    if (!this.#sockets.has(request.socket)) return; // it was told to come again
    const { headers, problem } = request;
    request.response = response;
    const coding = headers['transfer-encoding'] ?? 'chunked';
    if (problem) this.#send(response, refusal(400, problem));
    else if (!/^chunked$/i.test(coding)) this.#send(response, refusal(501, 'only chunked transfer encoding is supported'));
    else if (Number(headers['content-length'] ?? 0) > this.#maxBodyBytes) this.#refuseBody(request);
    else this.#admit(request);
  }

  #admit(request) {
    const admission = this.#guard.admit(request, pathOf(request.url));
    if (admission.status) {
      if (hasBody(request.headers)) this.#rejectUnread(request, admission);
      else this.#send(request.response, admission);
      return;
    }
    request.admission = admission;
    request.receiver = this;
    if (!admission.verify) return;
    const expire = () => this.#rejectUnread(request, refusal(408, "the request's body did not arrive in time"));
    this.#unverified.set(request, setTimeout(expire, UNVERIFIED_BODY_MS));
    request.response.once('close', () => this.#release(request));
  }

  /** Stop counting and timing a request's body. */
  #release(request) {
    clearTimeout(this.#unverified.get(request));
    this.#unverified.delete(request);
  }

  #hasTooManyUnverifiedBytes() {
    let total = 0;
    for (const { size } of this.#unverified.keys()) total += size;
    return total > UNVERIFIED_BODIES * this.#maxBodyBytes;
  }

  /** Take a piece of a request's body, null at its end. */
  received(request, piece) {
    if (piece === null) {
      // Not from within the parser: what ends a handler that never returns would end that, too.
      process.nextTick(() => this.#serve(request));
      return;
    }
    const { pieces } = request;
    request.size += piece.length;
    if (request.size > this.#maxBodyBytes) {
      this.#refuseBody(request);
    } else if (request.admission.verify && request.size > SMALL_BODY_BYTES && this.#hasTooManyUnverifiedBytes()) {
      this.#rejectUnread(request, refusal(503, 'too many large signed requests are arriving; retry later'));
    } else if (pieces.push(piece) === request.joined + JOINED_PIECES) {
      pieces.push(Buffer.concat(pieces.splice(request.joined++)));
    }
  }

  #serve(request) {
    const { method, url, headers, pieces, response, admission } = request;
    const body = pieces.length === 1 ? pieces[0] : Buffer.concat(pieces);
    if (admission.verify) {
      this.#release(request);
      const rejection = admission.verify(body);
      if (rejection) {
        this.#send(response, rejection);
        return;
      }
    }
    if (admission.sharedDomain || admission.isPreflight) filterHeaders(response, admission);
    this.#application({ method, path: pathOf(url), headers, body, caller: request }, (reply) => this.#send(response, reply));
  }

  #send(response, { status, headers, body }, ends = true) {
    if (this.#draining || !ends) headers.push('Connection', 'close');
    headers.push('Content-Length', String(Buffer.byteLength(body)));
    response.writeHead(status, headers);
    if (ends) response.end(body);
    else response.write(body);
  }

  #refuseBody(request) {
    this.#rejectUnread(request, refusal(413, `the body is larger than ${this.#maxBodyBytes} bytes`));
  }

  /**
   * Send a response at once and discard the body. The connection ends with the request, or when the peer falls silent: most
   * peers write all before they read, and would not get the response otherwise.
   */
  #rejectUnread(request, rejection) {
    const { response } = request;
    this.#release(request);
    request.receiver = LAST;
    request.pieces = [];
    this.#send(response, rejection, false);
    response.flushHeaders(); // nothing was written if the method is HEAD
    response.setTimeout(LINGER_IDLE_MS);
  }
}

/** Say whether the headers of a request announce a body. */
function hasBody(headers) {
  return 'transfer-encoding' in headers || Number(headers['content-length'] ?? 0) > 0;
}

function pathOf(url) {
  return (url[0] === '/' ? url : url.replace(AUTHORITY, '/')).split('?', 1)[0];
}

/** Log why a request cannot be read, and return the response that says so. */
function refusal(status, message) {
  logs.write('info', 'wrapper.server', 'a request was rejected', { status, error: message });
  return { status, headers: ['Content-Type', 'text/plain; charset=utf-8'], body: `${message}\n` };
}

/** Reads the rest of a request's body away and ends its answer. */
const LAST = { received: ({ response }, piece) => piece === null && response.end() };

/** Answer what is no HTTP; the connection cannot be used further. */
function refuse(error, socket) {
  if (error.code === 'ECONNRESET' || !socket.writable) {
    socket.destroy();
    return;
  }
  const [status, reason, text] = REFUSALS[error.code] ?? [400, 'Bad Request', `malformed HTTP request: ${error.message}`];
  logs.write('info', 'wrapper.server', 'a request was rejected', { status, error: text });
  const head = `HTTP/1.1 ${status} ${reason}\r\nContent-Type: text/plain; charset=utf-8\r\nConnection: close\r\n`;
  socket.end(`${head}Content-Length: ${Buffer.byteLength(text) + 1}\r\n\r\n${text}\n`);
}

module.exports = { Server, hasBody };
