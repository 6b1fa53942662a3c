// Onboards a customer, runs their parsers on a chain, recovers from failures, and deletes the customer.
import { randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { strToU8, zipSync } from 'fflate';
import { LIVE_TYPE, chain, followHead, formatOwnType, getLag, storeOutcome, type ChainNode, type Header } from './chain.js';
import { parseJson } from './json.js';
import { receiveOutcomes } from './outcomes.js';
import { Platform, type Spec } from './platform.js';
import { backfill, catchUp, publishMissing } from './recovery.js';

const PARSER = `
export function handler(block: { receipts: { logs: { amount: number | bigint }[] }[] }) {
  console.log('parsing a block');
  return block.receipts.flatMap((receipt) => receipt.logs).reduce((sum, log) => sum + BigInt(log.amount), 0n);
}`;
const ARCHIVE = zipSync({ 'handler.ts': strToU8(PARSER) });
const SPEC: Spec = { retries: { errors: 'all' } };

const { KN_LAMBDA_SERVER, KN_LAMBDA_TOKEN, OUTCOME_URL = '', OUTCOME_KEY = '' } = process.env;
const platform = new Platform(KN_LAMBDA_SERVER, KN_LAMBDA_TOKEN);
const tenant = `customer-${randomUUID().slice(0, 8)}`;
const [parser, balances] = [`${tenant}/parser`, `${tenant}/balances`];

// Blocks 15 to 18, and a fork from 18 to 20. In your backend, both methods of `node` call the JSON-RPC API.
const blocks = parseJson<Header[]>(readFileSync(process.argv[2], 'utf8'));
const findBlock = async (key: string | number) => blocks.findLast((block) => block.hash === key || Number(block.number) === key)!;
const node: ChainNode = { getHeader: findBlock, getBlock: findBlock };

async function poll<Value>(read: () => Promise<Value | undefined>): Promise<Value> {
  for (const deadline = Date.now() + 120_000; Date.now() < deadline; await sleep(100)) {
    const value = await read();
    if (value) return value;
  }
  throw new Error('timed out');
}

async function printResults(name: string, ...numbers: number[]) {
  for (const number of numbers) {
    const outcome = await poll(async () => chain.get(number)?.results.get(name));
    console.log(`  block ${number}: ${outcome.result} from revision ${outcome.revision}`);
  }
}

async function runParser() {
  console.log('deployed revision', await platform.deploy(parser, ARCHIVE, { ...SPEC, on: [LIVE_TYPE, formatOwnType(parser)] }));
  for (const head of blocks.slice(2, 4)) await followHead(platform, node, head);
  await printResults(parser, 17, 18);

  console.log('after a reorganization:');
  await followHead(platform, node, await node.getHeader(19));
  await printResults(parser, 18, 19);

  chain.get(19)?.results.delete(parser); // As if no callback had arrived.
  console.log('lag:', getLag(parser, 17));
  console.log('missing results:', (await publishMissing(platform, node, 19, new Set([balances]))).length);
  await printResults(parser, 19);

  console.log('backfill:');
  await backfill(platform, node, parser, [15, 16]);
  await printResults(parser, 15, 16);
}

async function runOrderedParser() {
  console.log('an ordered parser catches up:');
  await catchUp(platform, node, balances, 18, (on) => platform.deploy(balances, ARCHIVE, { ...SPEC, ordered: true, on }));
  await followHead(platform, node, await node.getHeader(20));
  await printResults(balances, 18, 19, 20);
  console.log('lag:', getLag(balances, 18));
}

await platform.setTenant(tenant, 5);
const receiver = receiveOutcomes(new URL(OUTCOME_URL), OUTCOME_KEY, storeOutcome);
try {
  await runParser();
  await runOrderedParser();
  const reply = await platform.invoke(parser, await node.getBlock(20));
  console.log(`test: ${reply.error?.message ?? reply.result?.body}`);
  console.log('log:', await poll(async () => (await platform.readLog(parser)).match(/parsing a block/)?.[0]));
} finally {
  receiver.close();
  await platform.deleteTenant(tenant);
  console.log('deleting the customer');
}
