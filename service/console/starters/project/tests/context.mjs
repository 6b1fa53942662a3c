// A handler's context for unit tests. To update this file, run `kn-lambda init . --update`.

class EmitError extends Error {
  constructor(message, retryable = false) {
    super(message);
    this.retryable = retryable;
  }
}

// Returns a context for an event with these attributes. It publishes nothing.
// Its `emitted` lists the events of its `emit`, and from now on those of the `emit` in kn-lambda.cjs.
export function createContext(event = {}) {
  const emitted = [];
  async function emit(type, data, attributes) {
    emitted.push({ type, data, ...attributes });
    return attributes?.id ?? `emitted-${emitted.length}`;
  }
  globalThis.knLambda = { emit, EmitError };
  return {
    event: { id: "event-1", source: "test", type: "test.event", extensions: {}, ...event },
    functionName: "test",
    thirdPartyId: "test",
    parserId: "test",
    invocationId: "invocation-1",
    correlationId: event.id ?? "event-1",
    metadata: {},
    coldStart: false,
    signal: new AbortController().signal,
    logger: { debug: console.debug, info: console.info, warning: console.warn, error: console.error },
    emit,
    emitted,
    remainingSeconds: () => 60,
  };
}
