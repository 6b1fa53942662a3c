'use strict';
// Runs a start command in a process group of its own, which never outlives the wrapper.
// runtimes/python/wrapper/process_groups.py explains the choices.

const { spawn } = require('node:child_process');
const fs = require('node:fs');
const path = require('node:path');
const { setTimeout: sleep } = require('node:timers/promises');

// Node.js's pipes are sockets. With one as its standard input, bash would run ~/.bashrc.
const AFTER_GUARD = 'read -r _ <&3 && exec "$0" -c "$1" 3<&-';
const GUARD = 'read -r _; kill -s KILL -- "-$0" 2>/dev/null';
const POLL_MILLISECONDS = 20;

/** A shell command, and the processes that it starts. */
class ProcessGroup {
  constructor(command, env) {
    const bash = env.PATH.split(path.delimiter).map((folder) => path.join(folder, 'bash')).find((file) => fs.existsSync(file));
    const shell = bash ?? '/bin/sh';
    this.shell = spawn(shell, ['-c', AFTER_GUARD, shell, command], { env, stdio: ['ignore', 'inherit', 'inherit', 'pipe'], detached: true });
    this.id = this.shell.pid;
    this.guard = spawn('/bin/sh', ['-c', GUARD, String(this.id)], { stdio: ['pipe', 'ignore', 'ignore'], detached: true });
    this.shell.stdio[3].on('error', () => {}).end('\n'); // the shell's exit is reported by itself
  }

  /** Return the IDs of the running processes. Without Linux's /proc, the group's ID stands for all. */
  members() {
    if (fs.existsSync('/proc/self/stat')) return fs.readdirSync('/proc').map(Number).filter((pid) => pid && this.contains(pid));
    return this.#signal(0) ? [this.id] : [];
  }

  /** Return whether a process is running in the group. A zombie may not be reaped yet. */
  contains(pid) {
    try {
      const [state, , group] = fs.readFileSync(`/proc/${pid}/stat`, 'latin1').split(') ').at(-1).split(' ');
      return state !== 'Z' && Number(group) === this.id;
    } catch {
      return pid === this.id && (this.shell.exitCode ?? this.shell.signalCode) === null;
    }
  }

  /** Send SIGTERM to all processes, and wait for them. A server may outlive the script that started it. */
  async terminate(milliseconds) {
    const deadline = performance.now() + milliseconds;
    this.#signal('SIGTERM');
    while (this.members().length && performance.now() < deadline) await sleep(POLL_MILLISECONDS);
  }

  /** Return whether any process received the signal. */
  #signal(signal) {
    try {
      return process.kill(-this.id, signal);
    } catch {
      return false;
    }
  }
}

module.exports = { ProcessGroup };
