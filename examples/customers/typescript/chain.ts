// Streams a chain's blocks to all parsers, and keeps one result of each parser for each canonical block.
import { setTimeout as sleep } from 'node:timers/promises';
import type { Outcome } from './outcomes.js';
import { ApiError, type Platform } from './platform.js';

export type Header = { number: number | string; hash: string; parentHash: string };
export type ChainNode = Record<'getHeader' | 'getBlock', (hashOrNumber: string | number) => Promise<Header>>;
export type Row = {
  hash: string;
  /** The subscribers, once the platform has accepted the block. */
  expected?: Set<string>;
  /** The final outcomes, by parser. */
  results: Map<string, Outcome>;
};

export const LIVE_TYPE = 'block.mined';
/** The canonical blocks, by number. In your backend, this is a table. */
export const chain = new Map<number, Row>();
/** The ordered parsers that have caught up, and must now get each block. */
export const joining = new Set<string>();
let stream: Promise<unknown> = Promise.resolve();

/** Run a step after those before it, because a node announces heads without waiting. */
export function lockStream<Value>(step: () => Promise<Value>) {
  const done = stream.then(step);
  stream = done.catch(() => undefined);
  return done;
}

/** Return the type of the blocks for one parser, so that its tenant's other parsers do not run again. */
export function formatOwnType(parser: string) {
  return `block.for.${parser.split('/')[1]}`;
}

/** Publish a block to all parsers or to one, and return the subscribers, such as `acme/parser`. */
export async function publishBlock(platform: Platform, block: Header, parser?: string) {
  const id = `ethereum-${Number(block.number)}-${block.hash}`; // Nodes write 17 as "0x11".
  const target = parser ? { type: formatOwnType(parser), thirdpartyid: parser.split('/')[0] } : { type: LIVE_TYPE };
  while (true) {
    try {
      return new Set(await platform.publish({ id, source: 'chain', ...target, data: block, allownosubscribers: true }));
    } catch (error) {
      // One parser's full backlog must not stop the caller.
      if (parser || !(error instanceof ApiError && error.isTemporary)) throw error;
      await sleep(5000);
    }
  }
}

/** Publish the blocks up to a new head, oldest first, in place of those that it has orphaned. */
export function followHead(platform: Platform, node: ChainNode, head: Header) {
  return lockStream(async () => {
    let [number, hash] = [Number(head.number), head.hash];
    const top = chain.size ? findTop() : number - 1;
    const branch: [number, string][] = [];
    while (number > top || (chain.has(number) && !isPublished(number, hash))) {
      branch.push([number, hash]);
      [number, hash] = [number - 1, (await node.getHeader(hash)).parentHash];
    }
    if (branch.length) for (let orphan = top; orphan > number; orphan--) chain.delete(orphan);
    for ([number, hash] of branch.reverse()) {
      const block = await node.getBlock(hash);
      const row: Row = { hash, results: new Map() };
      chain.set(number, row); // A callback can arrive before the response.
      row.expected = await publishBlock(platform, block);
      for (const parser of joining) if (!row.expected.has(parser)) await forwardBlock(platform, block, parser);
    }
  });
}

function isPublished(number: number, hash: string) {
  const row = chain.get(number);
  return row?.hash === hash && row.expected !== undefined;
}

/** Send a live block to an ordered parser whose subscription has not taken effect yet. */
async function forwardBlock(platform: Platform, block: Header, parser: string) {
  try {
    if (!(await publishBlock(platform, block, parser)).has(parser)) joining.delete(parser); // It was deleted.
  } catch (error) {
    joining.delete(parser);
    console.error(`${parser} has missed a block, and must catch up again`, error);
  }
}

/** Keep a parser's final outcome for a canonical block. Nothing replaces a success. */
export function storeOutcome(outcome: Outcome) {
  const [{ id, source = 'chain' }, parser] = [outcome.event, `${outcome.tenant}/${outcome.function}`];
  const [, number, hash] = /^ethereum-(\d+)-(\w+)$/.exec(id) ?? [];
  const row = source === 'chain' && outcome.stage === 'production' ? chain.get(Number(number)) : undefined;
  if (row && row.hash === hash && !outcome.willReplay && !row.results.get(parser)?.succeeded) row.results.set(parser, outcome);
}

export function findTop() {
  return [...chain.keys()].reduce((top, number) => Math.max(top, number));
}

/** Return the number after a parser's newest success, or `first`, the number of its first block. */
export function findNextBlock(parser: string, first: number) {
  return [...chain].reduce((next, [number, row]) => (row.results.get(parser)?.succeeded ? Math.max(next, number + 1) : next), first);
}

/** Return the number of blocks by which a parser is behind the head. */
export function getLag(parser: string, first: number) {
  return Math.max(0, findTop() + 1 - findNextBlock(parser, first));
}
