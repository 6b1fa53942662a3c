import type { Context } from "./kn-lambda.cjs";

interface Order {
  order: number;
  name: string;
}

// Confirms an order. An event can be delivered twice, with the same context.event.id.
export async function handler(event: Order, context: Context) {
  // An HTTP request, for example from a browser.
  if ("rawPath" in event) return { text: "This function handles order.created events." };
  const text = `Thank you, ${event.name}! We have your order ${event.order}.`;
  context.logger.info(text);
  return { text };
}
