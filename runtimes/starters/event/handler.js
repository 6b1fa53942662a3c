// Confirms an order. An event can be delivered twice, with the same context.event.id.
exports.handler = async (event, context) => {
  // An HTTP request, for example from a browser.
  if ("rawPath" in event) return { text: "This function handles order.created events." };
  const text = `Thank you, ${event.name}! We have your order ${event.order}.`;
  context.logger.info(text);
  return { text };
};
