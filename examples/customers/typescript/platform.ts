// Calls the platform's API, with the types that are generated from its OpenAPI document.
import { createHash, randomUUID } from 'node:crypto';
import createClient from 'openapi-fetch';
import type { components, paths } from './api.js';
import { parseJson, stringifyJson } from './json.js';

type Schemas = components['schemas'];
type CloudEvent = Pick<Schemas['CloudEvent'], 'id' | 'source' | 'type' | 'thirdpartyid' | 'data' | 'allownosubscribers'>;
export type Spec = Omit<Schemas['DeploymentData']['spec'], 'source'>;

const FUNCTION = '/functions/{third_party_id}/{parser_id}';

export class ApiError extends Error {
  readonly code?: string;
  /** Whether a later attempt may succeed. The request may have taken effect anyway. */
  readonly isTemporary: boolean;

  constructor(cause: unknown, status = 503) {
    super(cause instanceof Error ? cause.message : JSON.stringify(cause), { cause });
    this.code = (cause as { error_type?: string } | undefined)?.error_type;
    this.isTemporary = status >= 500 || status === 429;
  }
}

async function unwrap<Data>(request: Promise<{ data?: Data; error?: unknown; response: Response }>): Promise<Data> {
  const { data, error, response } = await request.catch((cause) => Promise.reject(new ApiError(cause)));
  if (data === undefined) throw new ApiError(error, response.status);
  return data;
}

function toPath(name: string) {
  const [third_party_id, parser_id] = name.split('/');
  return { third_party_id, parser_id };
}

/** A function's name is `TENANT/NAME`. */
export class Platform {
  readonly #api;

  constructor(baseUrl?: string, token?: string) {
    this.#api = createClient<paths>({ baseUrl, headers: { Authorization: `Bearer ${token}` }, bodySerializer: stringifyJson });
  }

  setTenant(tenant: string, functions: number) {
    return unwrap(this.#api.PUT('/tenants/{tenant}', { params: { path: { tenant } }, body: { quotas: { functions } } }));
  }

  deleteTenant(tenant: string) {
    return unwrap(this.#api.DELETE('/tenants/{tenant}', { params: { path: { tenant } } }));
  }

  /** Send an event, and return its subscribers. */
  async publish(event: CloudEvent) {
    // With the default content type, the whole body would be the event's data.
    const headers = { 'Content-Type': 'application/cloudevents+json' };
    const body: Schemas['CloudEvent'] = { specversion: '1.0', ...event };
    return (await unwrap(this.#api.POST('/events', { body, headers }))).takers ?? [];
  }

  /** Deploy an archive, and return its revision once it is ready. */
  async deploy(name: string, archive: Uint8Array, spec: Spec) {
    const path = toPath(name);
    const upload = this.#api.PUT(`${FUNCTION}/code/{sha256}`, {
      params: { path: { ...path, sha256: createHash('sha256').update(archive).digest('hex') } },
      headers: { 'Content-Type': 'application/octet-stream' },
      body: '', // The generator types binary bodies as strings, so the serializer supplies the bytes.
      bodySerializer: () => archive,
    });
    const { bucket, key } = await unwrap(upload);
    const data: Schemas['DeploymentData'] = {
      metadata: { namespace: path.third_party_id, name: path.parser_id },
      spec: { ...spec, source: { type: 's3', s3: { bucket, key } } },
    };
    const query = { deployment: randomUUID(), wait: 30 };
    const type = 'io.knative.lambda.command.function.deploy';
    await this.publish({ id: query.deployment, source: 'backend', type, thirdpartyid: path.third_party_id, data });
    while (true) {
      const { deployment, revision } = await unwrap(this.#api.GET(FUNCTION, { params: { path, query } }));
      if (deployment?.state === 'ready') return revision;
      if (deployment?.state !== 'in_progress') throw new Error(`show this to the customer: ${deployment?.message}`);
    }
  }

  async invoke(name: string, body: unknown) {
    // openapi-fetch would read the response with JSON.parse.
    const text = await unwrap(this.#api.POST(FUNCTION, { params: { path: toPath(name) }, body, parseAs: 'text' }));
    return parseJson<paths[typeof FUNCTION]['post']['responses'][200]['content']['application/json']>(text);
  }

  readLog(name: string) {
    const headers = { Accept: 'text/plain' };
    return unwrap(this.#api.GET(`${FUNCTION}/logs`, { params: { path: toPath(name) }, headers, parseAs: 'text' }));
  }

  async purgeBacklog(name: string) {
    while (true) {
      const { complete, purged } = await unwrap(this.#api.DELETE(`${FUNCTION}/backlog`, { params: { path: toPath(name) } }));
      if (complete) return;
      if (!purged) throw new ApiError('the dead-letter queue could not be read in time');
    }
  }
}
