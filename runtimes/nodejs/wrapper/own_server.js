'use strict';
// Runs a project's own server (the Procfile's `web` command or the `start` script) and proxies requests to it.
//
// The server gets a different PORT from the wrapper's, so that its requests are ordinary invocations. A server that
// ignores $PORT gets the requests if it listens on only one port.

const { once } = require('node:events');
const fs = require('node:fs');
const net = require('node:net');
const path = require('node:path');
const { setTimeout: sleep } = require('node:timers/promises');
const { adaptApplication } = require('./applications');
const { forward } = require('./forwarding');
const { HandlerError } = require('./handlers');
const { acceptsConnections, expectsAssignedPort, portsOfSession } = require('./listening_ports');
const logs = require('./logs');
const { ProcessGroup } = require('./process_groups');
const { ATTRIBUTES_HEADER } = require('./publishing');

const NAME = 'Procfile';
const LISTEN_SECONDS = 60;
const SETTLE_MILLISECONDS = 1000; // how long a server that ignores $PORT may take to open a second port
const SEARCH_MILLISECONDS = 250;
const RESTART_PROBES = 12; // a port may refuse this many, which take 3 s; some commands restart their server
const WATCH_MILLISECONDS = 1000;
const PORT_OPTION = /(\bPORT=|--port[= ]|-p ?|(?:[\s=]|0\.0\.0\.0):)(\d+)\b/g; // the wrapper's own port is replaced there
const WEB_LINE = /^[ \t]*web[ \t]*:[ \t]*(\S.*)/im; // as in automation/source/procfiles.py
const exit = process.exit.bind(process);

/** Start the server with additional variables, and return it once it listens. Its `end` stops it. Rejects with HandlerError. */
async function startServer(settings, variables) {
  const assignedPort = await assignPort();
  const command = readCommand().replace(PORT_OPTION, (option, name, port) => (Number(port) === settings.port ? name + assignedPort : option));
  // Reserve the wrapper's port. A server that bound it would be reachable without authentication.
  const reservation = await reservePort(settings.host, settings.port);
  const PATH = [process.env.PATH, ...workspaceBinFolders(), path.dirname(process.execPath)].join(path.delimiter);
  const NODE_OPTIONS = `--require ${JSON.stringify(path.join(__dirname, 'preload.js'))} ${process.env.NODE_OPTIONS ?? ''}`;
  const env = { ...process.env, ...variables, NODE_OPTIONS, PATH, HOST: '127.0.0.1', HOSTNAME: '127.0.0.1', PORT: assignedPort }; // Next.js listens on HOSTNAME
  const group = new ProcessGroup(command, env);
  const { port, reason } = await waitUntilListening(group, assignedPort, command);
  if (reason) throw new HandlerError(`\`${command}\` ${reason}; it must listen on the port in $PORT`, { cause: new Error(reason) });
  await once(reservation.close(), 'close');
  const server = new SupervisedServer(group, port);
  return { ...adaptApplication(NAME, (...args) => server.forward(...args)), end: (milliseconds) => server.stop(milliseconds) };
}

/** Ends the wrapper, so that the instance is replaced, when the command or its server has ended. */
class SupervisedServer {
  #group;
  #port;
  #isStopping = false;
  #wasRefused = false;

  constructor(group, port) {
    this.#group = group;
    this.#port = port;
    group.shell.once('exit', (status, signal) => this.#fail(`exited with status ${status ?? signal}`));
    this.#watchPort();
  }

  async forward(incoming, outgoing, context) {
    const headers = { [ATTRIBUTES_HEADER]: Buffer.from(JSON.stringify(context.emitOptions().inherited)).toString('base64') };
    try {
      await forward({ host: 'localhost', port: this.#port, headers, agent: false }, incoming, outgoing, context);
    } catch (error) {
      this.#wasRefused ||= error.code === 'ECONNREFUSED';
      throw error;
    }
  }

  stop(milliseconds) {
    this.#isStopping = true;
    return this.#group.terminate(milliseconds);
  }

  /** Probe the port only if a process has ended or a request was refused, because servers log probes. */
  async #watchPort() {
    await sleep(WATCH_MILLISECONDS); // listing processes must not delay the first request
    for (;;) {
      let [members, probes] = [[], 0];
      do {
        if (probes++ === RESTART_PROBES) this.#fail(`no longer accepts connections on port ${this.#port}`);
        members = this.#group.members();
        await sleep(SEARCH_MILLISECONDS); // a process that has just left the group may still hold the port
        this.#wasRefused = false;
      } while (!(await acceptsConnections(this.#port)));
      while (!this.#wasRefused && members.every((pid) => this.#group.contains(pid))) await sleep(WATCH_MILLISECONDS);
    }
  }

  #fail(reason) {
    if (this.#isStopping) return;
    logs.write('critical', 'wrapper', `the function's server ${reason}`);
    exit(1);
  }
}

/** A workspace installs its members' programs in a parent folder. */
function workspaceBinFolders() {
  const folders = ['..', '../..', '../../..'].map((parent) => path.resolve(parent, 'node_modules', '.bin'));
  return folders.filter((folder) => fs.existsSync(folder));
}

function readCommand() {
  // The variable is set if the command has `pre` scripts, or steps that the build has already run.
  if (process.env.KNATIVE_LAMBDA_START) return decodeURIComponent(process.env.KNATIVE_LAMBDA_START);
  const decode = (bytes) => bytes.toString(bytes[0] === 0xff ? 'utf16le' : 'utf8'); // Windows PowerShell writes UTF-16
  const text = (name) => (fs.existsSync(name) ? decode(fs.readFileSync(name)).replace(/^\uFEFF/, '') : '');
  const command = WEB_LINE.exec(text(NAME))?.[1] ?? JSON.parse(text('package.json') || '{}').scripts?.start;
  if (command) return command;
  throw new HandlerError('no start command found; add a `start` script, or a Procfile with the line `web: COMMAND`');
}

/** Return a free port. Outside of a cluster it stays reserved, as runtimes/python/wrapper/own_server.py explains. */
async function assignPort() {
  const listener = await reservePort('127.0.0.1', 0);
  const { port } = listener.address();
  const isLocal = ['', '127.0.0.1'].includes(process.env.KUBERNETES_SERVICE_HOST ?? '');
  if (isLocal) await once(net.connect(port, '127.0.0.1').resume(), 'close');
  await once(listener.close(), 'close');
  return port;
}

async function reservePort(host, port) {
  const server = net.createServer((socket) => socket.destroy()).listen({ host, port });
  await once(server, 'listening');
  return server;
}

/** Wait until the server listens. Return its port, or the reason for the failure. */
async function waitUntilListening(group, port, command) {
  let nextSearch = Date.now() + SEARCH_MILLISECONDS;
  for (let deadline = Date.now() + LISTEN_SECONDS * 1000; Date.now() < deadline; await sleep(20)) {
    const status = group.shell.exitCode ?? group.shell.signalCode;
    if (status !== null) return { reason: `exited with status ${status}` };
    if (await acceptsConnections(port)) return { port };
    if (Date.now() < nextSearch) continue;
    nextSearch = Date.now() + SEARCH_MILLISECONDS;
    const openPorts = portsOfSession(group.id);
    if (!openPorts.length || openPorts.includes(port)) continue;
    nextSearch = Infinity;
    if (expectsAssignedPort(command, openPorts)) {
      const reason = `the command listens on port ${openPorts[0]}, but seems to use $PORT`;
      logs.write('warning', 'wrapper', `${reason}; waiting up to ${LISTEN_SECONDS} s for a server on $PORT`);
    } else {
      deadline = Date.now() + SETTLE_MILLISECONDS;
    }
  }
  const ports = portsOfSession(group.id);
  if (ports.includes(port) || ports.length === 1) return { port: ports.includes(port) ? port : ports[0] };
  return { reason: ports.length ? `listens on several ports (${ports.join(', ')})` : `is not responding after ${LISTEN_SECONDS} s` };
}

module.exports = { startServer };
