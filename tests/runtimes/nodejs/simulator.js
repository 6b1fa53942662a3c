'use strict';
// Runs the Node.js wrapper on mock timers. tests/runtimes/simulation.py describes the input and output.
//
// Each scenario loads the wrapper's modules anew. Clients use a Unix socket, where data arrives before `write` returns,
// so a fixed number of event loop turns processes all I/O, however busy the machine is.

const { EventEmitter } = require('node:events');
const fs = require('node:fs');
const http = require('node:http');
const net = require('node:net');
const path = require('node:path');
const readline = require('node:readline');
const { Readable } = require('node:stream');
const { mock } = require('node:test');
const timers = require('node:timers/promises');
const threads = require('node:worker_threads');

const MAIN = path.resolve('wrapper/main.js');
const SETTLE_TURNS = 20;
const PROCESS_EVENTS = ['SIGINT', 'SIGTERM', 'exit', 'uncaughtException', 'unhandledRejection'];
const { env, exit } = process;

function observe(kind, fields) {
  require(path.join(MAIN, '../logs')).writeLine(`${JSON.stringify({ observed: kind, at: Date.now() / 1000, ...fields })}\n`);
}

async function settle() {
  for (let turn = 0; turn < SETTLE_TURNS; turn += 1) await timers.setImmediate();
}

/** Mock all clocks. Return a function that jumps to the next timer, which mock timers cannot do by themselves. */
function mockClocks(epochMs) {
  const dueTimes = new Set();
  mock.timers.enable({ apis: ['setTimeout', 'Date'], now: epochMs });
  for (const [owner, delayIndex] of [[globalThis, 1], [timers, 0]]) {
    const setTimer = owner.setTimeout;
    owner.setTimeout = (...args) => {
      dueTimes.add(Date.now() + Math.max(0, args[delayIndex]));
      return setTimer(...args);
    };
  }
  performance.now = () => Date.now() - epochMs + 1; // a process is never 0 ms old
  process.hrtime = () => [0, 0];
  return () => {
    const next = Math.min(...dueTimes);
    dueTimes.delete(next);
    mock.timers.tick(next - Date.now());
  };
}

/** Replace the HTTP client with one that gets the scenario's responses. */
function scriptResponses(responses) {
  http.request = ({ pathname }, { timeout }, onResponse = () => {}) => {
    const request = new EventEmitter().on('response', onResponse);
    request.destroy = (error) => request.emit('error', error);
    request.end = (body) => {
      observe('request', { path: pathname, body: String(body) });
      const { status, seconds, headers } = responses[pathname].length > 1 ? responses[pathname].shift() : responses[pathname][0];
      const lowercased = Object.fromEntries(Object.entries(headers).map(([name, value]) => [name.toLowerCase(), value]));
      const response = Object.assign(Readable.from([]), { statusCode: status, headers: lowercased });
      if (seconds * 1000 > timeout) setTimeout(() => request.emit('timeout'), timeout);
      else setTimeout(() => request.emit('response', response), seconds * 1000);
    };
    return request;
  };
}

function scheduleClient(address, pieces, connection) {
  const client = new net.Socket().setEncoding('utf8').on('error', () => {});
  client.on('data', (text) => observe('received', { connection, text })).on('end', () => observe('closed', { connection }));
  for (const [index, { at, text }] of pieces.entries()) setTimeout(() => (index ? client : client.connect(address)).write(text), at * 1000);
  return client;
}

async function simulate(scenario) {
  const jump = mockClocks(scenario.epoch * 1000);
  const address = `\0knative-lambda-simulator-${path.basename(scenario.env.TMPDIR)}-${process.pid}`;
  let status;
  Object.assign(env, scenario.env);
  process.exit = (code) => (status = code);
  http.Server.prototype.listen = function listen(_, onListening) {
    return net.Server.prototype.listen.call(this, address, onListening);
  };
  fs.promises.readFile = async (...args) => (scenario.scans ? fs.readFileSync(...args) : ''); // without the thread pool
  scriptResponses(scenario.responses);
  require(MAIN);
  await settle();
  const clients = scenario.connections.map((pieces, number) => scheduleClient(address, pieces, number));
  setTimeout(() => process.emit('SIGTERM', 'SIGTERM'), scenario.stop_at * 1000);
  while (status === undefined) {
    jump();
    await settle();
  }
  observe('exit', { status });

  process.emit('exit');
  for (const client of clients) client.destroy();
  await settle();
  mock.timers.reset();
  for (const name of PROCESS_EVENTS) process.removeAllListeners(name);
  for (const name of Object.keys(scenario.env)) delete env[name];
  for (const name of Object.keys(require.cache)) delete require.cache[name];
}

async function main() {
  // The watchdog's thread would run in real time. watchdog.test.js tests it.
  threads.Worker = class extends EventEmitter {
    unref() {}
    postMessage() {}
  };
  for await (const line of readline.createInterface(process.stdin)) {
    await simulate(JSON.parse(line));
    fs.writeSync(1, '\n');
  }
}

main().catch(console.error).finally(exit);
