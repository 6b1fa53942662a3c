interface Order {
  order: number;
  name: string;
}

// Thanks for each order. An event may come twice.
export async function handler(event: Order) {
  // A request of the web, as from a browser.
  if ("rawPath" in event) return { text: "I thank for orders, which come as events." };
  const text = `Thank you, ${event.name}! We have your order ${event.order}.`;
  console.log(text);
  return { text };
}
