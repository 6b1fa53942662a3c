interface Order {
  order: number;
  name: string;
}

// Confirms an order. An event can be delivered twice.
export async function handler(event: Order) {
  // An HTTP request, for example from a browser.
  if ("rawPath" in event) return { text: "This function handles order.created events." };
  const text = `Thank you, ${event.name}! We have your order ${event.order}.`;
  console.log(text);
  return { text };
}
