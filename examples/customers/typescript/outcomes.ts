// Receives the platform's outcome callbacks. In your backend, this is one route of your web framework.
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';
import { Webhook } from 'standardwebhooks';
import type { components } from './api.js';
import { parseJson } from './json.js';

export type Outcome = components['schemas']['Outcome'];

/** Listen at a URL, and pass on the outcomes whose signature is valid. */
export function receiveOutcomes(url: URL, key: string, onOutcome: (outcome: Outcome) => void) {
  const webhook = new Webhook(key);
  return createServer(async (request, response) => {
    const headers = Object.fromEntries(Object.entries(request.headers).map(([name, value]) => [name, String(value)]));
    let body: string;
    try {
      body = await text(request);
      webhook.verify(body, headers);
    } catch {
      response.writeHead(401).end();
      return;
    }
    onOutcome(parseJson<Outcome>(body));
    response.writeHead(204).end();
  }).listen(Number(url.port), url.hostname);
}
