// Types of the Knative Lambda runtime. To update this file, run `kn-lambda init . --update`.

/** Publishes an event, and resolves to its ID once it is stored. */
export type Emit = (type: string, data?: unknown, attributes?: Record<string, string | number | boolean | undefined>) => Promise<string>;

/** Publishes an event from code that has no context, such as a web application. */
export const emit: Emit;

/** The second argument of a handler. */
export interface Context {
  /** The attributes of the event that invoked the handler. */
  event: { id: string; source: string; type: string; subject?: string; time?: string; extensions: Record<string, string> };
  functionName: string;
  /** The function's tenant. */
  thirdPartyId: string;
  /** The function's name within its tenant. */
  parserId: string;
  /** Unique for every invocation, including a redelivery of the same event. */
  invocationId: string;
  /** The same for all events and invocations that result from one event. */
  correlationId: string;
  /** Invocation metadata, such as `retryCount` and `schedule`. */
  metadata: Record<string, unknown>;
  coldStart: boolean;
  /** Fires when the invocation times out. */
  signal: AbortSignal;
  /** Writes log lines with the invocation's IDs. */
  logger: Record<"debug" | "info" | "warning" | "error", (message: string, fields?: object) => void>;
  emit: Emit;
  remainingSeconds(): number;
}

declare global {
  /** The runtime defines this global. The exported `emit` calls it. */
  var knLambda: { emit: Emit; EmitError: new (message: string, retryable?: boolean) => Error & { retryable: boolean } };
}
