'use strict';
// The HTTP requests that calls send by `fetch` or by node:http, as axios and AWS's clients do.
//
// `keep` notes them with their answers, but without their headers, which may hold a key. In a trial `Replayed` sends
// none: each gets the answer of its time, and the reply to the call says what was asked.

const fs = require('node:fs');
const http = require('node:http');
const https = require('node:https');
const { syncBuiltinESMExports } = require('node:module');
const { Duplex } = require('node:stream');
const zlib = require('node:zlib');
const { MAX_BYTES, contentOf } = require('./kept_calls');

const MAX_REQUESTS = 20; // that are kept of one call
const KEPT_HEADERS = ['content-type', 'location'];
const WITHOUT_BODY = new Set([204, 205, 304]);

/** A request and its answer, up to a little more than MAX_BYTES. */
class Outgoing {
  sent = Buffer.alloc(0);
  received = Buffer.alloc(0);
  answer = null; // { status, header(name), encoding }, once it was read to its end

  constructor(method, url) {
    this.method = method;
    this.url = url;
  }

  note(side, piece) {
    const isData = typeof piece === 'string' || piece instanceof Uint8Array;
    if (isData && this[side].length <= MAX_BYTES) this[side] = Buffer.concat([this[side], Buffer.from(piece.slice(0, MAX_BYTES + 1))]);
  }

  asked() {
    return { method: this.method, url: this.url, body: this.sent.subarray(0, MAX_BYTES).toString() };
  }

  /** Return it as it is kept: with its answer, unless that is too long. */
  told() {
    if (!this.answer || this.received.length > MAX_BYTES) return this.asked();
    const { status, header, encoding } = this.answer;
    const headers = Object.fromEntries(KEPT_HEADERS.filter(header).map((name) => [name, header(name)]));
    try {
      const unpacked = encoding === 'br' ? zlib.brotliDecompressSync : zlib.unzipSync;
      const body = encoding ? unpacked(this.received, { maxOutputLength: MAX_BYTES }) : this.received;
      return { ...this.asked(), status, headers, answer: contentOf(body) };
    } catch {
      return this.asked();
    }
  }
}

/** Have each call note its requests from now on; `current` returns the context of the one that runs. */
function keep(current) {
  const begin = (method, url) => {
    const context = current();
    if (!context || context.requests?.length >= MAX_REQUESTS) return null;
    (context.requests ??= []).push(new Outgoing(method, url));
    return context.requests.at(-1);
  };
  const { fetch } = globalThis;
  globalThis.fetch = async (target, options) => {
    const request = begin((options?.method ?? target.method ?? 'GET').toUpperCase(), hrefOf(target.url ?? target));
    request?.note('sent', options?.body instanceof URLSearchParams ? String(options.body) : options?.body);
    const answer = await fetch(target, options);
    if (request) copy(answer.clone(), request).catch(() => {}); // the function hears of that by its own reading
    return answer;
  };
  aroundRequests((made) => {
    const request = begin(made.method, urlOf(made));
    if (request) tee(made, request);
  });
}

async function copy(answer, request) {
  for await (const piece of answer.body ?? []) {
    request.note('received', piece);
    if (request.received.length > MAX_BYTES) return;
  }
  request.answer = { status: answer.status, header: (name) => answer.headers.get(name) };
}

/** Note what a request of node:http sends and gets. Listeners would change when its streams flow. */
function tee(made, request) {
  for (const name of ['write', 'end']) before(made, name, (piece) => request.note('sent', piece));
  before(made, 'emit', (event, answer) => {
    if (event !== 'response') return;
    const { statusCode: status, headers } = answer;
    const encoding = headers['content-encoding']; // clients take it away once they have unpacked
    before(answer, 'push', (piece) => {
      if (piece === null) request.answer = { status, header: (name) => headers[name], encoding };
      else request.note('received', piece);
    });
  });
}

function before(object, name, action) {
  const own = object[name];
  object[name] = (...given) => (action(...given), own.apply(object, given));
}

/** Tell of each request of node:http and node:https when it is made. */
function aroundRequests(tell) {
  for (const client of [http, https]) {
    const { request } = client;
    client.request = (...given) => {
      const made = request(...given);
      tell(made);
      return made;
    };
    client.get = (...given) => client.request(...given).end();
  }
  syncBuiltinESMExports();
}

function urlOf(made) {
  return made.path.startsWith('/') ? hrefOf(`${made.protocol}//${made.getHeader('host') ?? made.host}${made.path}`) : made.path;
}

function hrefOf(target) {
  return URL.canParse(target) ? new URL(target).href : String(target);
}

/** Answers the requests of a trial's calls, which come one at a time; `path` has those that were kept. */
class Replayed {
  #calls;
  #kept = [];
  #asked = [];

  constructor(path) {
    this.#calls = JSON.parse(zlib.gunzipSync(fs.readFileSync(path)));
    globalThis.fetch = async (target, options) => {
      const made = new Request(target, options);
      const request = new Outgoing(made.method, made.url);
      request.note('sent', Buffer.from(await made.arrayBuffer()));
      const { status, headers, body } = this.#answer(request);
      return new Response(WITHOUT_BODY.has(status) ? null : body, { status, headers });
    };
    for (const [scheme, client] of Object.entries({ http, https })) {
      client.Agent.prototype.createConnection = () => this.#connection(scheme);
    }
  }

  /** Return routes that know which call they answer, and add its `requests` to the reply. */
  around(handle) {
    return (request, send) => {
      const number = request.headers['x-trial-call'];
      if (number === undefined) return handle(request, send);
      [this.#kept, this.#asked] = [[...(this.#calls[number].requests ?? [])], []];
      return handle(request, (reply) => send({ ...reply, body: `${reply.body.slice(0, -1)},"requests":${JSON.stringify(this.#asked)}}` }));
    };
  }

  /** Return a connection to a server in this process. */
  #connection(scheme) {
    const [near, far] = [0, 1].map((end) => {
      const write = (piece, _, done) => ([far, near][end].push(piece), done());
      const final = (done) => ([far, near][end].push(null), done());
      const unheeded = Object.fromEntries(['setTimeout', 'setNoDelay', 'setKeepAlive', 'ref', 'unref'].map((name) => [name, () => {}]));
      return Object.assign(new Duplex({ read() {}, write, final }), unheeded);
    });
    const server = http.createServer(async (came, reply) => {
      const request = new Outgoing(came.method, hrefOf(`${scheme}://${came.headers.host}${came.url}`));
      for await (const piece of came) request.note('sent', piece);
      try {
        const { status, headers, body } = this.#answer(request);
        reply.writeHead(status, { ...headers, connection: 'close' }).end(body);
      } catch (error) {
        near.destroy(error);
      }
    });
    server.emit('connection', far);
    return near;
  }

  #answer(request) {
    const asked = request.asked();
    const [place] = asked.url.split('?');
    // What else a request says is compared by the trial.
    const alike = this.#kept.filter((one) => 'answer' in one && one.method === asked.method && one.url.split('?')[0] === place);
    const likeness = (one) => 2 * (one.url === asked.url) + (one.body === asked.body);
    const [kept] = alike.sort((one, other) => likeness(other) - likeness(one));
    this.#asked.push({ ...asked, answered: Boolean(kept) });
    if (!kept) throw Object.assign(new Error(`the replay test has no recorded response for ${asked.method} ${place}`), { code: 'ECONNREFUSED' });
    this.#kept.sort((one, other) => (one === kept) - (other === kept)); // who asks again gets the next answer
    const { answer } = kept;
    return { ...kept, body: typeof answer === 'string' ? Buffer.from(answer) : Buffer.from(answer.base64, 'base64') };
  }
}

module.exports = { Replayed, keep };
