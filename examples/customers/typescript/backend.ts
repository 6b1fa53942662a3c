// Onboards a customer, runs their parser on a block, recovers a missed result, and deletes the customer.
import { createHash, randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { strToU8, zipSync } from 'fflate';
import createClient from 'openapi-fetch';
import type { components, paths } from './api.js';
import { receiveOutcomes } from './outcomes.js';
import { publishMissing, results, storeOutcome } from './results.js';

type Schemas = components['schemas'];

const PARSER = `
export function handler(event: { transfers: string[] }) {
  console.log('parsing a block');
  return { total: String(event.transfers.reduce((sum, wei) => sum + BigInt(wei), 0n)) }; // JSON.parse would round a number
}`;
const BLOCK_ID = 'block-17';
const FUNCTION = '/functions/{third_party_id}/{parser_id}';

const { KN_LAMBDA_SERVER, KN_LAMBDA_TOKEN, OUTCOME_URL = '', OUTCOME_KEY = '' } = process.env;
const api = createClient<paths>({ baseUrl: KN_LAMBDA_SERVER, headers: { Authorization: `Bearer ${KN_LAMBDA_TOKEN}` } });
const tenant = `customer-${randomUUID().slice(0, 8)}`;
const path = { third_party_id: tenant, parser_id: 'parser' };

function unwrap<Data>({ data, error }: { data?: Data; error?: unknown }): Data {
  if (data === undefined) throw new Error(JSON.stringify(error), { cause: error });
  return data;
}

async function poll<Value>(read: () => Promise<Value | undefined>): Promise<Value> {
  for (const deadline = Date.now() + 300_000; Date.now() < deadline; await sleep(200)) {
    const value = await read();
    if (value) return value;
  }
  throw new Error('timed out');
}

/** Send an event until the platform accepts or rejects it, with the same ID in every attempt. */
async function sendEvent(event: Pick<Schemas['CloudEvent'], 'id' | 'type' | 'thirdpartyid' | 'data' | 'allownosubscribers'>) {
  const body: Schemas['CloudEvent'] = { specversion: '1.0', source: 'backend', ...event };
  // With the default content type, the whole body would be the event's data.
  const headers = { 'Content-Type': 'application/cloudevents+json' };
  while (true) {
    const reply = await api.POST('/events', { body, headers }).catch(() => undefined);
    if (reply && reply.response.status < 500 && reply.response.status !== 429) return unwrap(reply);
    await sleep(1000 * (Number(reply?.response.headers.get('Retry-After')) || 5));
  }
}

async function publishBlock(thirdpartyid: string) {
  const data = { transfers: ['1000000000000000000', '1'] };
  const reply = await sendEvent({ id: BLOCK_ID, type: 'block.mined', thirdpartyid, data, allownosubscribers: true });
  return reply.takers ?? [];
}

async function deploy(archive: Uint8Array) {
  const upload = await api.PUT(`${FUNCTION}/code/{sha256}`, {
    params: { path: { ...path, sha256: createHash('sha256').update(archive).digest('hex') } },
    headers: { 'Content-Type': 'application/octet-stream' },
    body: '', // The generator types binary bodies as strings, so the serializer supplies the bytes.
    bodySerializer: () => archive,
  });
  const { bucket, key } = unwrap(upload);
  const data: Schemas['DeploymentData'] = {
    metadata: { namespace: tenant, name: path.parser_id },
    spec: { source: { type: 's3', s3: { bucket, key } }, on: ['block.mined'], retries: { errors: 'all' } },
  };
  const query = { deployment: randomUUID(), wait: 30 };
  await sendEvent({ id: query.deployment, type: 'io.knative.lambda.command.function.deploy', thirdpartyid: tenant, data });
  return poll(async () => {
    const { deployment, revision } = unwrap(await api.GET(FUNCTION, { params: { path, query } }));
    if (deployment?.state === 'ready') return revision;
    if (deployment?.state !== 'in_progress') throw new Error(`show this to the customer: ${deployment?.message}`);
  });
}

async function readLog() {
  return unwrap(await api.GET(`${FUNCTION}/logs`, { params: { path }, headers: { Accept: 'text/plain' }, parseAs: 'text' }));
}

let callbacks = 0;
unwrap(await api.PUT('/tenants/{tenant}', { params: { path: { tenant } }, body: { quotas: { functions: 5 } } }));
const receiver = receiveOutcomes(new URL(OUTCOME_URL), OUTCOME_KEY, (outcome) => {
  if (outcome.tenant !== tenant) return; // All customers' outcomes arrive here.
  storeOutcome(outcome);
  callbacks++;
});
try {
  console.log('deployed revision', await deploy(zipSync({ 'handler.ts': strToU8(PARSER) })));

  const reply = unwrap(await api.POST(FUNCTION, { params: { path }, body: { transfers: ['1', '2'] } }));
  console.log('test:', reply.error?.message ?? reply.result?.body);

  await publishBlock(tenant); // A publication that is repeated after a lost response runs the parser twice.
  const subscribers = await publishBlock(tenant);
  await poll(async () => callbacks >= 2);
  console.log('results after two callbacks:', results.size);

  results.clear(); // As if no callback had arrived.
  console.log('missing results:', (await publishMissing(BLOCK_ID, subscribers, publishBlock)).length);
  await poll(async () => results.size);
  console.log('missing results:', (await publishMissing(BLOCK_ID, subscribers, publishBlock)).length);

  for (const outcome of results.values()) console.log('outcome:', outcome.succeeded ? outcome.result : outcome.error);
  console.log('log:', await poll(async () => (await readLog()).match(/parsing a block/)?.[0]));
} finally {
  receiver.close();
  unwrap(await api.DELETE('/tenants/{tenant}', { params: { path: { tenant } } }));
  console.log('deleting the customer');
}
