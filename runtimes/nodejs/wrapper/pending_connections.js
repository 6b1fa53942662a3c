'use strict';
// Detects connection attempts that get no response, as happens when a network policy drops packets.
//
// The scan runs while an invocation is slow, because the socket is already closed when a timeout error is thrown. A
// scan takes up to 30 ms in another thread on a large node, because Linux walks its entire connection table.

const fs = require('node:fs');
const { endianness } = require('node:os');

// Bounds of the backoff between scans.
const MIN_SCAN_INTERVAL_MS = 250;
const MAX_SCAN_INTERVAL_MS = 4000;
// A row of Linux's list of sockets in the state SYN_SENT: remote address and port, and the inode.
const SYN_SENT = / (\w+):(\w{4}) 02 (?:\S+ +){5}(\d+) /g;

let last = { address: '', until: 0 }; // the latest pending connection; valid at least until the next scan ends
let ownPort = 0;

/** Ignore connections to the port to which the wrapper sends invocation records. They are not the handler's. */
function ignorePort(port) {
  ownPort = port;
}

/** Start scanning. `isSlow` returns whether an invocation has been running since the previous check. */
function watchConnections(isSlow, interval = MIN_SCAN_INTERVAL_MS) {
  setTimeout(async () => {
    const slow = isSlow();
    const address = slow ? await scanPending() : '';
    if (address) last = { address, until: Infinity };
    else last.until = Math.min(last.until, performance.now() + MIN_SCAN_INTERVAL_MS);
    watchConnections(isSlow, slow ? Math.min(2 * interval, MAX_SCAN_INTERVAL_MS) : MIN_SCAN_INTERVAL_MS);
  }, interval).unref();
}

/** Return the address and port of a connection that is or just was pending, or '' if there is none. */
function pendingAddress() {
  return performance.now() < last.until ? last.address : '';
}

async function scanPending() {
  for (const name of ['tcp', 'tcp6']) {
    let list = '';
    try {
      list = await fs.promises.readFile(`/proc/self/net/${name}`, 'latin1');
    } catch {
      // not on Linux
    }
    for (const [, address, port, inode] of list.includes(' 02 ') ? list.matchAll(SYN_SENT) : []) {
      if (parseInt(port, 16) !== ownPort && openFiles().has(`socket:[${inode}]`)) return `${formatAddress(address)}:${parseInt(port, 16)}`;
    }
  }
  return '';
}

/** Return this process's open files. Other processes may share its network namespace. */
function openFiles() {
  const targets = new Set();
  for (const number of fs.readdirSync('/proc/self/fd')) {
    try {
      targets.add(fs.readlinkSync(`/proc/self/fd/${number}`));
    } catch {
      // closed meanwhile
    }
  }
  return targets;
}

/** Format an IP address, which Linux lists as 32-bit words. */
function formatAddress(address) {
  const bytes = Buffer.from(address, 'hex');
  if (endianness() === 'LE') bytes.swap32();
  const digits = bytes.toString('hex');
  if (digits.length === 8 || /^0{20}ffff/.test(digits)) return bytes.subarray(-4).join('.');
  return new URL(`http://[${digits.match(/.{4}/g).join(':')}]`).hostname;
}

module.exports = { ignorePort, pendingAddress, watchConnections };
