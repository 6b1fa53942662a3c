import type { Context } from "../kn-lambda.js";

export function createContext(event?: Partial<Context["event"]>): Context & { emitted: Record<string, unknown>[] };
