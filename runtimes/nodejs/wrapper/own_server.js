'use strict';
// A project's own server as an application: its Procfile's `web` or its script `start` is started, and requests are passed on.
//
// It gets another PORT than the wrapper's, so that its requests are calls like any other.

const { spawn } = require('node:child_process');
const { once } = require('node:events');
const fs = require('node:fs');
const http = require('node:http');
const net = require('node:net');
const path = require('node:path');
const { buffer } = require('node:stream/consumers');
const { pipeline } = require('node:stream/promises');
const { setTimeout: sleep } = require('node:timers/promises');
const { fitted } = require('./applications');
const { HandlerError } = require('./handlers');
const logs = require('./logs');

const NAME = 'Procfile';
const LISTEN_SECONDS = 60;
const OF_CONNECTION = /^(?:connection|expect|keep-alive|transfer-encoding|upgrade)$/i;
// Comes before the command. The shell waits for its end, and kills it when the wrapper's pipe closes.
const SHELL = 'exec 3<&0 </dev/null; (trap "" TERM; read -r _ <&3; kill -KILL 0) & trap : TERM; ';
const exit = process.exit.bind(process);

/** Start the server, and return it once it listens; its `end` stops it. Rejects with HandlerError. */
async function started(settings) {
  const command = commandOf();
  const free = await listening('127.0.0.1', 0);
  const { port } = free.address();
  await once(free.close(), 'close');
  // Held meanwhile: a server that took the wrapper's port would be reached without any guard.
  const own = await listening(settings.host, settings.port);
  const PATH = [process.env.PATH, path.dirname(process.execPath)].join(path.delimiter);
  const env = { ...process.env, PATH, HOST: '127.0.0.1', HOSTNAME: '127.0.0.1', PORT: port }; // Next.js listens on HOSTNAME
  const child = spawn('/bin/sh', ['-c', SHELL + command], { env, stdio: ['pipe', 'inherit', 'inherit'], detached: true });
  const why = await silence(child, port);
  if (why) throw new HandlerError(`\`${command}\` ${why}; it must listen on the port in $PORT`, { cause: new Error(why) });
  await once(own.close(), 'close');
  child.once('exit', ended);
  const end = (milliseconds) => {
    process.kill(-child.pid, 'SIGTERM');
    return Promise.race([once(child.off('exit', ended), 'exit'), sleep(Math.max(milliseconds, 0))]);
  };
  return { ...fitted(NAME, (incoming, outgoing) => passOn(port, incoming, outgoing)), end };
}

function commandOf() {
  const text = (name) => (fs.existsSync(name) ? fs.readFileSync(name, 'utf8').replace(/^\uFEFF/, '') : '');
  const command = /^web:[ \t]*(\S.*)/m.exec(text(NAME))?.[1] ?? JSON.parse(text('package.json') || '{}').scripts?.start;
  if (command) return command;
  throw new HandlerError('no start command found; add a `start` script, or a Procfile with the line `web: COMMAND`');
}

async function listening(host, port) {
  const server = net.createServer((socket) => socket.destroy()).listen({ host, port });
  await once(server, 'listening');
  return server;
}

/** Wait until the server listens; return why it does not. */
async function silence(child, port) {
  for (const latest = Date.now() + LISTEN_SECONDS * 1000; Date.now() < latest; await sleep(20)) {
    const status = child.exitCode ?? child.signalCode;
    if (status !== null) return `exited with status ${status}`;
    const socket = net.connect(port, 'localhost');
    const listens = await once(socket, 'connect').catch(() => false);
    socket.destroy();
    if (listens) return '';
  }
  return `is not responding after ${LISTEN_SECONDS} s`;
}

function ended(status, signal) {
  logs.write('critical', 'wrapper', `the function's server exited with status ${status ?? signal}`);
  exit(1);
}

async function passOn(port, incoming, outgoing) {
  const body = await buffer(incoming);
  const headers = Object.fromEntries(Object.entries(incoming.headers).filter(([name]) => !OF_CONNECTION.test(name)));
  if (body.length) headers['content-length'] = body.length;
  const request = http.request({ host: 'localhost', port, method: incoming.method, path: incoming.url, headers, agent: false });
  outgoing.once('close', () => request.destroy());
  const [answer] = await once(request.on('error', () => {}).end(body), 'response');
  outgoing.statusCode = answer.statusCode;
  for (const [name, values] of Object.entries(answer.headersDistinct)) if (!OF_CONNECTION.test(name)) outgoing.setHeader(name, values);
  await pipeline(answer, outgoing);
}

module.exports = { started };
