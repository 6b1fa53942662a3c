// Counts each result once, and misses none. In your backend, `results` is a table with a unique key.
import type { Outcome } from './outcomes.js';

/** Publishes one event for a tenant, and returns its subscribers, such as `acme/parser`. */
type Publish = (tenant: string) => Promise<string[]>;

export const results = new Map<string, Outcome>();

/** Keep the final outcome of a function for an event. Nothing replaces a success. */
export function storeOutcome(outcome: Outcome) {
  const tenant = outcome.stage === 'production' ? outcome.tenant : `${outcome.tenant}..${outcome.stage}`;
  const key = `${tenant}/${outcome.function}/${outcome.event.id}`;
  if (!outcome.willReplay && !results.get(key)?.succeeded) results.set(key, outcome);
}

/** Publish an event again for the tenants that lack a result, and return the subscribers to check next time. */
export async function publishMissing(eventId: string, subscribers: string[], publish: Publish) {
  const missing = subscribers.filter((name) => !results.has(`${name}/${eventId}`));
  const awaited: string[] = [];
  for (const tenant of new Set(missing.map((name) => name.split('/')[0]))) {
    try {
      awaited.push(...(await publish(tenant))); // A deleted function is not among them.
    } catch (error) {
      const code = (error as { cause?: { error_type?: string } }).cause?.error_type;
      if (code === 'suspended') awaited.push(...missing.filter((name) => name.startsWith(`${tenant}/`)));
      else if (code !== 'tenant_deleted') throw error;
    }
  }
  return missing.filter((name) => awaited.includes(name));
}
