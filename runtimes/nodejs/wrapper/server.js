'use strict';
// The HTTP server: node:http with limits, handling one request at a time per connection.

const http = require('node:http');
const { MAX_HEADER_BYTES } = require('./limits');
const logs = require('./logs');
const { filterHeaders } = require('./response_headers');

const MAX_CONNECTIONS = 512;
// Chunks are merged while a body arrives, because a million small ones would take a hundred times its size in memory.
const CHUNKS_PER_MERGE = 1024;
const UNVERIFIED_BODY_MS = 10_000; // for a body whose signature can be checked only at its end
const UNVERIFIED_BODIES = 4; // all such bodies together may take as much memory as this many of the largest size
const SMALL_BODY_BYTES = 64 * 1024; // read even when that memory is used up, so that large bodies cannot block small ones
const LINGER_IDLE_MS = 1000; // idle timeout while discarding a rejected body
const UNIQUE_HEADERS = new Set([
  'authorization', 'content-encoding', 'content-length', 'content-type', 'expect', 'host',
  'transfer-encoding', 'x-correlation-id',
]);
const AUTHORITY = /^https?:\/\/[^/?]+\/?/i; // before the path, in a target as for a proxy
const ASKS_FOR_UPGRADE = Symbol('asksForUpgrade');
const OPTIONS = {
  maxHeaderSize: MAX_HEADER_BYTES,
  headersTimeout: 10_000,
  requestTimeout: 70_000,
  keepAliveTimeout: 120_000,
  connectionsCheckingInterval: 1000,
  noDelay: true,
};
const CLIENT_ERRORS = {
  ERR_HTTP_REQUEST_TIMEOUT: [408, 'Request Timeout', 'the request did not arrive in time'],
  HPE_HEADER_OVERFLOW: [431, 'Request Header Fields Too Large', `the request headers exceed ${MAX_HEADER_BYTES} bytes`],
};

/**
 * A request that receives its body directly from the HTTP parser and processes its headers once. As a regular stream,
 * it would cost a small invocation more than the rest of the wrapper. `push` is documented, but the parser's use of it
 * is not. Run tests/runtimes on each new major version of Node.js.
 */
class Incoming extends http.IncomingMessage {
  #headers;
  problem = ''; // why the headers are invalid
  // Receives each chunk of the body, and null at the end: { received(request, chunk) }. A closure per request would
  // double the memory use, because V8 retains it until the next full collection.
  receiver = null;
  response = null;
  admission = null;
  chunks = [];
  joined = 0; // how many chunks are already merged
  size = 0;
  isWebSocket = false; // the HTTP parser has released the connection

  /**
   * Whether node:http hands over the connection. Requests for other upgrades than WebSocket, such as h2c, are ordinary
   * requests, because later requests on such a connection would bypass the wrapper's checks.
   */
  get upgrade() {
    if (!this[ASKS_FOR_UPGRADE]) return false;
    const { method, headers } = this;
    return method === 'CONNECT' || (method === 'GET' && headers.upgrade?.toLowerCase() === 'websocket' && !hasBody(headers));
  }

  set upgrade(value) {
    this[ASKS_FOR_UPGRADE] = value; // not a private field, because the base class's constructor sets it
  }

  /** The headers by lower-case name, repeated ones joined. */
  get headers() {
    return (this.#headers ??= this.#join(this.rawHeaders));
  }

  /** Called by the parser with each chunk of the body. Returning true requests more. */
  push(chunk) {
    this.receiver?.received(this, chunk);
    return true;
  }

  /** Nothing is buffered, so there is nothing to resume. */
  resume() {
    return this;
  }

  #join(raw) {
    const headers = {};
    for (let index = 0; index < raw.length; index += 2) {
      const name = raw[index].toLowerCase();
      if (!Object.hasOwn(headers, name)) headers[name] = raw[index + 1];
      else if (UNIQUE_HEADERS.has(name) || name.startsWith('ce-')) this.problem ||= `the header ${name} is duplicated`;
      else headers[name] += (name === 'cookie' ? '; ' : ', ') + raw[index + 1];
    }
    if (headers.host?.includes(' ')) this.problem ||= 'the Host header is invalid';
    return headers;
  }
}

/**
 * Serves one application: a function of { method, path, headers, body, caller } and a callback. The callback accepts {
 * status, headers, body }, with headers as a flat array of names and values. `caller.destroyed` is true once the client
 * has disconnected.
 *
 * `guard.admit(request, path)` sees each request before its body is read. It returns a response, or these conditions:
 * - sharedDomain: the domain that the response must not set cookies for; empty: none.
 * - isPreflight: an unauthenticated CORS preflight; only the status and CORS headers of the response are sent.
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
    this.#server.maxHeadersCount = 0; // no limit: extra headers would be dropped, and their size is limited
    this.#server.on('checkContinue', (request, response) => {
      this.#read(request, response);
      if (request.receiver === this) response.writeContinue();
    });
    this.#server.on('upgrade', (request, socket, firstFrames) => this.#readUpgrade(request, socket, firstFrames));
    this.#server.on('connection', (socket) => this.#connected(socket));
    this.#server.on('clientError', rejectMalformed);
  }

  /** Listen and return the port. Rejects with the system's error. */
  listen(host, port) {
    return new Promise((resolve, reject) => {
      this.#server.once('error', reject);
      this.#server.listen({ host, port, backlog: 512 }, () => resolve(this.#server.address().port));
    });
  }

  /** Stop accepting connections, close idle ones and wait for requests in flight. Resolve to false on timeout. */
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
    if (!this.#sockets.has(request.socket)) return; // it was already rejected with 503
    const { headers, problem } = request;
    request.response = response;
    const coding = headers['transfer-encoding'] ?? 'chunked';
    if (problem) this.#send(response, logRejection(400, problem));
    else if (!/^chunked$/i.test(coding)) this.#send(response, logRejection(501, 'only chunked transfer encoding is supported'));
    else if (Number(headers['content-length'] ?? 0) > this.#maxBodyBytes) this.#rejectOversizedBody(request);
    else this.#admit(request);
  }

  /** Give a WebSocket request a response object, so that it is admitted and served like any other request. */
  #readUpgrade(request, socket, firstFrames) {
    socket.on('error', () => {});
    if (socket._httpMessage) { // it was pipelined behind a request that still owns the connection
      socket.destroy();
      return;
    }
    const response = new http.ServerResponse(request);
    const close = () => socket.destroySoon();
    response.shouldKeepAlive = false;
    response.once('finish', close).assignSocket(socket);
    socket.on('drain', () => response.emit('drain')).once('end', close).once('close', () => request.destroy());
    socket.unshift(firstFrames);
    request.isWebSocket = true;
    this.#read(request, response);
    request.push(null); // the parser ended the request before it had a receiver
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
    const expire = () => this.#rejectUnread(request, logRejection(408, "the request's body did not arrive in time"));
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

  /** Receive a chunk of a request's body, or null at the end. */
  received(request, chunk) {
    if (chunk === null) {
      // Leave the parser first, because interrupting a stuck handler would also interrupt the parser.
      process.nextTick(() => this.#serve(request));
      return;
    }
    const { chunks } = request;
    request.size += chunk.length;
    if (request.size > this.#maxBodyBytes) {
      this.#rejectOversizedBody(request);
    } else if (request.admission.verify && request.size > SMALL_BODY_BYTES && this.#hasTooManyUnverifiedBytes()) {
      this.#rejectUnread(request, logRejection(503, 'too many large signed requests are arriving; retry later'));
    } else if (chunks.push(chunk) === request.joined + CHUNKS_PER_MERGE) {
      chunks.push(Buffer.concat(chunks.splice(request.joined++)));
    }
  }

  #serve(request) {
    const { method, url, headers, chunks, response, admission } = request;
    const body = chunks.length === 1 ? chunks[0] : Buffer.concat(chunks.splice(0)); // the request keeps no second copy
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

  #rejectOversizedBody(request) {
    this.#rejectUnread(request, logRejection(413, `the body is larger than ${this.#maxBodyBytes} bytes`));
  }

  /**
   * Respond immediately and discard the body. The connection stays open until the request ends or goes idle, because
   * most clients write everything before they read and would otherwise miss the response.
   */
  #rejectUnread(request, rejection) {
    const { response } = request;
    this.#release(request);
    request.receiver = DISCARD_BODY;
    request.chunks = [];
    this.#send(response, rejection, false);
    response.flushHeaders(); // nothing was written if the method is HEAD
    response.setTimeout(LINGER_IDLE_MS);
  }
}

/** Return whether the headers of a request announce a body. */
function hasBody(headers) {
  return 'transfer-encoding' in headers || Number(headers['content-length'] ?? 0) > 0;
}

function pathOf(url) {
  return (url[0] === '/' ? url : url.replace(AUTHORITY, '/')).split('?', 1)[0];
}

/** Log why a request is rejected, and return the response. */
function logRejection(status, message) {
  logs.write('info', 'wrapper.server', 'a request was rejected', { status, error: message });
  return { status, headers: ['Content-Type', 'text/plain; charset=utf-8'], body: `${message}\n` };
}

/** Discards the rest of a request's body and then ends its response. */
const DISCARD_BODY = { received: ({ response }, chunk) => chunk === null && response.end() };

/** Respond to a malformed request and close the connection. */
function rejectMalformed(error, socket) {
  if (error.code === 'ECONNRESET' || !socket.writable) {
    socket.destroy();
    return;
  }
  const [status, reason, text] = CLIENT_ERRORS[error.code] ?? [400, 'Bad Request', `malformed HTTP request: ${error.message}`];
  logs.write('info', 'wrapper.server', 'a request was rejected', { status, error: text });
  const head = `HTTP/1.1 ${status} ${reason}\r\nContent-Type: text/plain; charset=utf-8\r\nConnection: close\r\n`;
  socket.end(`${head}Content-Length: ${Buffer.byteLength(text) + 1}\r\n\r\n${text}\n`);
}

module.exports = { Server, hasBody };
