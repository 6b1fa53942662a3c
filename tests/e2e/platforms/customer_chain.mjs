// Runs the stream of the TypeScript backend against stand-ins. tests/examples has these cases for Python.
import assert from 'node:assert/strict';
import { setImmediate as yieldTurn } from 'node:timers/promises';
import { LIVE_TYPE, chain, followHead, formatOwnType, getLag, storeOutcome } from './dist/chain.js';
import { backfill, catchUp, publishMissing } from './dist/recovery.js';

const [PARSER, ORDERED] = ['acme/parser', 'acme/balances'];
const blocks = [];
const types = Object.fromEntries([PARSER, ORDERED].map((name) => [name, [LIVE_TYPE, formatOwnType(name)]]));
const backlogs = { [PARSER]: [], [ORDERED]: [] };
const ran = { [PARSER]: [], [ORDERED]: [] };
const stopped = new Set();

function runNext(name) {
  const { id, data } = backlogs[name].shift();
  ran[name].push(data.hash);
  storeOutcome({ tenant: 'acme', stage: 'production', function: name.split('/')[1], event: { id }, succeeded: true, result: data.hash });
}

const platform = {
  async publish(event) {
    const subscribers = Object.keys(types).filter((name) => types[name].includes(event.type));
    for (const name of subscribers) {
      backlogs[name].push(event);
      if (!stopped.has(name)) runNext(name);
    }
    return subscribers;
  },
  async purgeBacklog(name) {
    backlogs[name].length = 0;
    stopped.delete(name);
  },
};
const findBlock = async (key) => blocks.findLast((block) => block.hash === key || block.number === key);
const node = { getHeader: findBlock, getBlock: findBlock };
const readResult = (name, number) => chain.get(number).results.get(name)?.result;

function add(hash, parentHash) {
  blocks.push({ number: Number(hash.slice(1)), hash, parentHash });
  return blocks.at(-1);
}
const mine = (hash, parentHash) => followHead(platform, node, add(hash, parentHash));

// A backfill keeps its window.
for (const number of [1, 2, 3, 4]) add(`a${number}`, `a${number - 1}`);
await mine('a5', 'a4');
stopped.add(PARSER).add(ORDERED);
const backfilled = backfill(platform, node, PARSER, [1, 2, 3, 4]);
await yieldTurn();
await mine('a6', 'a5');
while (ran[PARSER].length < 6) await (backlogs[PARSER].length ? runNext(PARSER) : yieldTurn());
await backfilled;
assert.deepEqual(ran[PARSER].slice(0, 4), ['a5', 'a1', 'a2', 'a6']);

// An orphan's late callback is ignored, and the missing block reaches no ordered parser.
await Promise.all([mine('a7', 'a6'), mine('b7', 'a6')]);
runNext(PARSER);
assert.deepEqual([readResult(PARSER, 7), getLag(PARSER, 1), getLag(ORDERED, 5)], [undefined, 1, 2]);
await platform.purgeBacklog(PARSER);
assert.deepEqual(await publishMissing(platform, node, 7, new Set([ORDERED])), [PARSER]);
assert.deepEqual([readResult(PARSER, 7), backlogs[ORDERED].length], ['b7', 3]);

// An ordered parser catches up while the chain grows and forks.
await catchUp(platform, node, ORDERED, 5, async (on) => {
  if (on.includes(LIVE_TYPE)) await Promise.all([mine('b9', 'b8'), mine('c9', 'b8')]);
  types[ORDERED] = on;
  await (on.includes(LIVE_TYPE) ? mine('c10', 'c9') : mine('b8', 'b7'));
});
assert.deepEqual(ran[ORDERED], ['a5', 'a6', 'b7', 'b8', 'b9', 'c9', 'c10']);
assert.deepEqual([readResult(ORDERED, 9), getLag(ORDERED, 5)], ['c9', 0]);
