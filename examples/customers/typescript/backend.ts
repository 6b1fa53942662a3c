// Onboards a customer, runs their parser on an event, and deletes the customer.
import { createHash, randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { strToU8, zipSync } from 'fflate';
import createClient from 'openapi-fetch';
import type { components, paths } from './api.js';
import { type Outcome, receiveOutcomes } from './outcomes.js';

type Schemas = components['schemas'];

const PARSER = `
export function handler(event: { transfers: string[] }) {
  console.log('parsing a block');
  return { total: event.transfers.reduce((sum, wei) => sum + BigInt(wei), 0n) };
}`;
const FUNCTION = '/functions/{third_party_id}/{parser_id}';

const { KN_LAMBDA_SERVER, KN_LAMBDA_TOKEN, OUTCOME_URL = '', OUTCOME_KEY = '' } = process.env;
const api = createClient<paths>({ baseUrl: KN_LAMBDA_SERVER, headers: { Authorization: `Bearer ${KN_LAMBDA_TOKEN}` } });
const tenant = `customer-${randomUUID().slice(0, 8)}`;
const path = { third_party_id: tenant, parser_id: 'parser' };

function unwrap<Data>({ data, error }: { data?: Data; error?: unknown }): Data {
  if (data === undefined) throw new Error(JSON.stringify(error));
  return data;
}

async function poll<Value>(read: () => Promise<Value | undefined>): Promise<Value> {
  for (const deadline = Date.now() + 300_000; Date.now() < deadline; await sleep(200)) {
    const value = await read();
    if (value) return value;
  }
  throw new Error('timed out');
}

async function sendEvent(type: string, data: unknown) {
  const body: Schemas['CloudEvent'] = { specversion: '1.0', id: randomUUID(), source: 'backend', type, thirdpartyid: tenant, data };
  // With the default content type, the whole body would be the event's data.
  return unwrap(await api.POST('/events', { body, headers: { 'Content-Type': 'application/cloudevents+json' } })).event_id;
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
  const query = { deployment: await sendEvent('io.knative.lambda.command.function.deploy', data), wait: 30 };
  return poll(async () => {
    const { deployment, revision } = unwrap(await api.GET(FUNCTION, { params: { path, query } }));
    if (deployment?.state === 'ready') return revision;
    if (deployment?.state !== 'in_progress') throw new Error(`show this to the customer: ${deployment?.message}`);
  });
}

async function readLog() {
  return unwrap(await api.GET(`${FUNCTION}/logs`, { params: { path }, headers: { Accept: 'text/plain' }, parseAs: 'text' }));
}

const outcomes: Outcome[] = [];
unwrap(await api.PUT('/tenants/{tenant}', { params: { path: { tenant } }, body: { quotas: { functions: 5 } } }));
const receiver = receiveOutcomes(new URL(OUTCOME_URL), OUTCOME_KEY, (outcome) => outcomes.push(outcome));
try {
  console.log('deployed revision', await deploy(zipSync({ 'handler.ts': strToU8(PARSER) })));

  const reply = unwrap(await api.POST(FUNCTION, { params: { path }, body: { transfers: ['1', '2'] } }));
  console.log('test:', reply.error?.message ?? reply.result?.body);

  const eventId = await sendEvent('block.mined', { transfers: ['1000000000000000000', '1'] });
  const outcome = await poll(async () => outcomes.find(({ event }) => event.id === eventId));
  console.log('outcome:', outcome.succeeded ? outcome.result : outcome.error);
  console.log('log:', await poll(async () => (await readLog()).match(/parsing a block/)?.[0]));
} finally {
  receiver.close();
  unwrap(await api.DELETE('/tenants/{tenant}', { params: { path: { tenant } } }));
  console.log('deleting the customer');
}
