'use strict';
// Connections that nobody answers: what a cluster's policies close stays silent.
//
// They are looked for while a call takes long: an error that came for lack of an answer has closed its own. A look costs up
// to 30 ms on a large node, in another thread, as Linux goes through a table of all connections that there may be.

const fs = require('node:fs');
const { endianness } = require('node:os');

// Pauses between looks: the longer a call has taken, the longer it will.
const FIRST_MS = 250;
const LONGEST_MS = 4000;
// A row of Linux's list of sockets in the state SYN_SENT: remote address and port, and the inode.
const SYN_SENT = / (\w+):(\w{4}) 02 (?:\S+ +){5}(\d+) /g;

let last = { address: '', until: 0 }; // the one that was seen last, and until when it counts: at least until the next look has ended

/** Look for them from now on; `isSlow` says whether a call has run since it was asked before. */
function watchConnections(isSlow, pause = FIRST_MS) {
  setTimeout(async () => {
    const slow = isSlow();
    const address = slow ? await pending() : '';
    if (address) last = { address, until: Infinity };
    else last.until = Math.min(last.until, performance.now() + FIRST_MS);
    watchConnections(isSlow, slow ? Math.min(2 * pause, LONGEST_MS) : FIRST_MS);
  }, pause).unref();
}

/** Return the address and port of a connection that waits for an answer, or did just now; else nothing. */
function unanswered() {
  return performance.now() < last.until ? last.address : '';
}

async function pending() {
  for (const name of ['tcp', 'tcp6']) {
    let list = '';
    try {
      list = await fs.promises.readFile(`/proc/self/net/${name}`, 'latin1');
    } catch {} // not on Linux
    for (const [, address, port, inode] of list.includes(' 02 ') ? list.matchAll(SYN_SENT) : []) {
      if (ownFiles().has(`socket:[${inode}]`)) return `${hostOf(address)}:${parseInt(port, 16)}`;
    }
  }
  return '';
}

/** Return what this process has open: others may share its network. */
function ownFiles() {
  const found = new Set();
  for (const number of fs.readdirSync('/proc/self/fd')) {
    try {
      found.add(fs.readlinkSync(`/proc/self/fd/${number}`));
    } catch {} // closed meanwhile
  }
  return found;
}

/** Return an address as people write it; Linux has it as numbers of 32 bits. */
function hostOf(address) {
  const bytes = Buffer.from(address, 'hex');
  if (endianness() === 'LE') bytes.swap32();
  const digits = bytes.toString('hex');
  if (digits.length === 8 || /^0{20}ffff/.test(digits)) return bytes.subarray(-4).join('.');
  return new URL(`http://[${digits.match(/.{4}/g).join(':')}]`).hostname;
}

module.exports = { unanswered, watchConnections };
