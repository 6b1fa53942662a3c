interface Order {
  order: number;
  name: string;
}

// Thanks for each order. An event may come twice.
export async function handler(event: Order) {
  const text = `Thank you, ${event.name}! We have your order ${event.order}.`;
  console.log(text);
  return { text };
}
