import type { Context } from "../kn-lambda.cjs";

export function createContext(event?: Partial<Context["event"]>): Context & { emitted: Record<string, unknown>[] };
