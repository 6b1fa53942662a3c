// The same application as a `fetch` handler, and as a server that listens by itself.
const { createServer } = require('node:http');
const { text } = require('node:stream/consumers');
const { setTimeout: sleep } = require('node:timers/promises');

const TEXT = [['content-type', 'text/plain']];

async function* pieces(path) {
  do {
    yield Buffer.from(path === '/endless' ? 'tick\n' : 'one');
    await sleep(20);
  } while (path === '/endless');
  if (path === '/broken') throw new Error('a secret');
  yield Buffer.from('two');
}

function answer(method, url, body, event) {
  const [path, query] = [decodeURIComponent(url.pathname), url.search.slice(1)];
  if (path === '/status') return [Number(query), TEXT, query === '204' ? null : 'so'];
  if (path === '/cookies') return [302, [['location', '/there'], ['set-cookie', 'a=1'], ['SET-COOKIE', decodeURIComponent(query) || 'b=2']], null];
  if (path === '/raise') throw new Error('a secret');
  if (['/endless', '/stream', '/broken'].includes(path)) return [200, TEXT, pieces(path)];
  if (path === '/' && /^\d+$/.test(body)) return [Number(body), TEXT, 'so'];
  return [200, [['content-type', 'application/json']], JSON.stringify([method, path, query, body, event ?? ''])];
}

exports.app = {
  async fetch(request) {
    const [status, headers, body] = answer(request.method, new URL(request.url), await request.text(), request.headers.get('ce-type'));
    return new Response(body, { status, headers });
  },
};

exports.other = createServer(async (req, res) => {
  const [status, headers, body] = answer(req.method, new URL(req.url, 'http://here'), await text(req), req.headers['ce-type']);
  res.statusCode = status;
  for (const header of headers) res.appendHeader(...header);
  if (!body?.next) return res.end(body);
  for await (const piece of body) if (!res.write(piece) && res.destroyed) break;
  res.end();
}).listen(1);
