'use strict';
// Records and replays the HTTP requests that handlers send with `fetch` or node:http, as axios and the AWS SDK do.
//
// `startRecording` records requests and their responses. It omits request headers, which may contain credentials. In a
// replay test, `RequestReplayer` sends nothing. It returns the recorded responses and lists the requests in the reply.

const fs = require('node:fs');
const http = require('node:http');
const https = require('node:https');
const { syncBuiltinESMExports } = require('node:module');
const { Duplex } = require('node:stream');
const zlib = require('node:zlib');
const { MAX_BYTES, encodeBody } = require('./kept_calls');

const MAX_REQUESTS = 20; // recorded per invocation
const RECORDED_HEADERS = ['content-type', 'location'];
const WITHOUT_BODY = new Set([204, 205, 304]);

/** A request and its response. Each body is captured up to slightly more than MAX_BYTES. */
class Outgoing {
  sent = Buffer.alloc(0);
  received = Buffer.alloc(0);
  response = null; // { status, header(name), encoding }, once it was read to its end

  constructor(method, url) {
    this.method = method;
    this.url = url;
  }

  capture(side, chunk) {
    const isData = typeof chunk === 'string' || chunk instanceof Uint8Array;
    if (isData && this[side].length <= MAX_BYTES) this[side] = Buffer.concat([this[side], Buffer.from(chunk.slice(0, MAX_BYTES + 1))]);
  }

  requestRecord() {
    return { method: this.method, url: this.url, body: this.sent.subarray(0, MAX_BYTES).toString() };
  }

  /** Return the record, including the response unless it is too large. */
  toRecord() {
    if (!this.response || this.received.length > MAX_BYTES) return this.requestRecord();
    const { status, header, encoding } = this.response;
    const headers = Object.fromEntries(RECORDED_HEADERS.filter(header).map((name) => [name, header(name)]));
    try {
      const decompress = encoding === 'br' ? zlib.brotliDecompressSync : zlib.unzipSync;
      const body = encoding ? decompress(this.received, { maxOutputLength: MAX_BYTES }) : this.received;
      return { ...this.requestRecord(), status, headers, answer: encodeBody(body) };
    } catch {
      return this.requestRecord();
    }
  }
}

/** Record the requests of all later invocations. `current` returns the running invocation's context. */
function startRecording(current) {
  const begin = (method, url) => {
    const context = current();
    if (!context || context.requests?.length >= MAX_REQUESTS) return null;
    (context.requests ??= []).push(new Outgoing(method, url));
    return context.requests.at(-1);
  };
  const { fetch } = globalThis;
  globalThis.fetch = async (target, options) => {
    const request = begin((options?.method ?? target.method ?? 'GET').toUpperCase(), hrefOf(target.url ?? target));
    request?.capture('sent', options?.body instanceof URLSearchParams ? String(options.body) : options?.body);
    const response = await fetch(target, options);
    if (request) recordResponse(response.clone(), request).catch(() => {}); // the function gets the error when it reads
    return response;
  };
  onEachRequest((clientRequest) => {
    const request = begin(clientRequest.method, urlOf(clientRequest));
    if (request) tee(clientRequest, request);
  });
}

async function recordResponse(response, request) {
  for await (const chunk of response.body ?? []) {
    request.capture('received', chunk);
    if (request.received.length > MAX_BYTES) return;
  }
  request.response = { status: response.status, header: (name) => response.headers.get(name) };
}

/** Record a node:http request and its response. Adding listeners would change when the streams flow. */
function tee(clientRequest, request) {
  for (const name of ['write', 'end']) callBefore(clientRequest, name, (chunk) => request.capture('sent', chunk));
  callBefore(clientRequest, 'emit', (event, response) => {
    if (event !== 'response') return;
    const { statusCode: status, headers } = response;
    const encoding = headers['content-encoding']; // clients delete it after decompressing
    callBefore(response, 'push', (chunk) => {
      if (chunk === null) request.response = { status, header: (name) => headers[name], encoding };
      else request.capture('received', chunk);
    });
  });
}

function callBefore(object, name, action) {
  const original = object[name];
  object[name] = (...args) => (action(...args), original.apply(object, args));
}

/** Call a listener for each new node:http and node:https request. */
function onEachRequest(listener) {
  for (const client of [http, https]) {
    const { request } = client;
    client.request = (...args) => {
      const clientRequest = request(...args);
      listener(clientRequest);
      return clientRequest;
    };
    client.get = (...args) => client.request(...args).end();
  }
  syncBuiltinESMExports();
}

function urlOf(clientRequest) {
  return clientRequest.path.startsWith('/')
    ? hrefOf(`${clientRequest.protocol}//${clientRequest.getHeader('host') ?? clientRequest.host}${clientRequest.path}`)
    : clientRequest.path;
}

function hrefOf(target) {
  return URL.canParse(target) ? new URL(target).href : String(target);
}

/** Serves recorded responses in a replay test, whose invocations run one at a time. `path` is the recording. */
class RequestReplayer {
  #calls;
  #recorded = [];
  #sent = [];

  constructor(path) {
    this.#calls = JSON.parse(zlib.gunzipSync(fs.readFileSync(path)));
    globalThis.fetch = async (target, options) => {
      const fetchRequest = new Request(target, options);
      const request = new Outgoing(fetchRequest.method, fetchRequest.url);
      request.capture('sent', Buffer.from(await fetchRequest.arrayBuffer()));
      const { status, headers, body } = this.#findResponse(request);
      return new Response(WITHOUT_BODY.has(status) ? null : body, { status, headers });
    };
    for (const [scheme, client] of Object.entries({ http, https })) {
      client.Agent.prototype.createConnection = () => this.#connection(scheme);
    }
  }

  /** Return a request handler that selects the recorded invocation and adds its `requests` to the reply. */
  wrap(handle) {
    return (request, send) => {
      const number = request.headers['x-trial-call'];
      if (number === undefined) return handle(request, send);
      [this.#recorded, this.#sent] = [[...(this.#calls[number].requests ?? [])], []];
      return handle(request, (reply) => send({ ...reply, body: `${reply.body.slice(0, -1)},"requests":${JSON.stringify(this.#sent)}}` }));
    };
  }

  /** Return a connection to a server in this process. */
  #connection(scheme) {
    const [clientSide, serverSide] = [0, 1].map((end) => {
      const write = (chunk, _, done) => ([serverSide, clientSide][end].push(chunk), done());
      const final = (done) => ([serverSide, clientSide][end].push(null), done());
      const noOps = Object.fromEntries(['setTimeout', 'setNoDelay', 'setKeepAlive', 'ref', 'unref'].map((name) => [name, () => {}]));
      return Object.assign(new Duplex({ read() {}, write, final }), noOps);
    });
    const server = http.createServer(async (incoming, reply) => {
      const request = new Outgoing(incoming.method, hrefOf(`${scheme}://${incoming.headers.host}${incoming.url}`));
      for await (const chunk of incoming) request.capture('sent', chunk);
      try {
        const { status, headers, body } = this.#findResponse(request);
        reply.writeHead(status, { ...headers, connection: 'close' }).end(body);
      } catch (error) {
        clientSide.destroy(error);
      }
    });
    server.emit('connection', serverSide);
    return clientSide;
  }

  #findResponse(request) {
    const record = request.requestRecord();
    const [baseUrl] = record.url.split('?');
    // The replay test compares the remaining fields.
    const candidates = this.#recorded.filter((entry) => 'answer' in entry && entry.method === record.method && entry.url.split('?')[0] === baseUrl);
    const score = (entry) => 2 * (entry.url === record.url) + (entry.body === record.body);
    const [match] = candidates.sort((a, b) => score(b) - score(a));
    this.#sent.push({ ...record, answered: Boolean(match) });
    if (!match) throw Object.assign(new Error(`the replay test has no recorded response for ${record.method} ${baseUrl}`), { code: 'ECONNREFUSED' });
    this.#recorded.sort((a, b) => (a === match) - (b === match)); // a repeat gets the next response
    const { answer } = match;
    return { ...match, body: typeof answer === 'string' ? Buffer.from(answer) : Buffer.from(answer.base64, 'base64') };
  }
}

module.exports = { RequestReplayer, onEachRequest, startRecording };
