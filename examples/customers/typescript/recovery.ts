// Sends earlier blocks to one parser: those whose results are missing, or a range that it has never had.
import { setTimeout as sleep } from 'node:timers/promises';
import { LIVE_TYPE, chain, findNextBlock, findTop, formatOwnType, joining, lockStream, publishBlock, type ChainNode } from './chain.js';
import { ApiError, type Platform } from './platform.js';

const PATIENCE_MS = 600_000;

/** Send a block again to the unordered parsers that lack its result, and return those to check again. */
export async function publishMissing(platform: Platform, node: ChainNode, number: number, ordered: Set<string>) {
  const { hash, expected = new Set<string>(), results } = chain.get(number)!;
  const missing = [...expected].filter((parser) => !results.has(parser) && !ordered.has(parser));
  if (!missing.length) return [];
  const block = await node.getBlock(hash);
  for (const parser of missing) {
    try {
      if (!(await publishBlock(platform, block, parser)).has(parser)) expected.delete(parser); // It was deleted.
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      if (error.code === 'tenant_deleted') expected.delete(parser);
      else if (error.code !== 'suspended' && !error.isTemporary) throw error;
    }
  }
  return missing.filter((parser) => expected.has(parser));
}

/** Send a block to one parser, and return its outcome, or undefined if the block was orphaned meanwhile. */
async function runBlock(platform: Platform, node: ChainNode, parser: string, number: number) {
  if (!chain.has(number)) {
    const { hash } = await node.getHeader(number);
    await lockStream(async () => {
      // Newer blocks are the stream's.
      if (number < findTop() && !chain.has(number)) chain.set(number, { hash, expected: new Set(), results: new Map() });
    });
  }
  const row = chain.get(number);
  if (!row) return undefined;
  if (!row.results.get(parser)?.succeeded) {
    row.results.delete(parser);
    const subscribers = await publishBlock(platform, await node.getBlock(row.hash), parser);
    if (!subscribers.has(parser)) throw new Error(`${parser} does not subscribe to ${formatOwnType(parser)}`);
  }
  for (const deadline = Date.now() + PATIENCE_MS; !row.results.has(parser) && chain.get(number) === row; await sleep(50)) {
    if (Date.now() > deadline) throw new Error(`${parser} has not finished block ${number}; read its status`);
  }
  return chain.get(number) === row ? row.results.get(parser) : undefined;
}

/** Run an unordered parser on earlier blocks. A live block waits for at most `window` of them. */
export async function backfill(platform: Platform, node: ChainNode, parser: string, numbers: Iterable<number>, window = 2) {
  // The workers share one generator, which the first error closes.
  const remaining = (function* () {
    yield* numbers;
  })();
  async function work() {
    for (const number of remaining) await runBlock(platform, node, parser, number);
  }
  await Promise.all(Array.from({ length: window }, work));
}

/** Run an ordered parser on the blocks after its last result, and then return it to the live stream. */
export async function catchUp(platform: Platform, node: ChainNode, parser: string, first: number, subscribe: (types: string[]) => Promise<unknown>) {
  await lockStream(async () => joining.delete(parser));
  await subscribe([formatOwnType(parser)]); // Live blocks would overtake the earlier ones.
  await platform.purgeBacklog(parser);
  while (true) {
    const number = await lockStream(async () => {
      const next = findNextBlock(parser, first);
      if (next <= findTop()) return next;
      joining.add(parser);
    });
    if (number === undefined) break;
    const outcome = await runBlock(platform, node, parser, number);
    if (outcome?.error) throw new Error(`${parser} has failed on block ${number}: ${outcome.error.message}`);
  }
  await subscribe([formatOwnType(parser), LIVE_TYPE]);
}
