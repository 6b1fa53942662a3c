// Thanks for each order. An event may come twice, with the same context.event.id.
exports.handler = async (event, context) => {
  // A request of the web, as from a browser.
  if ("rawPath" in event) return { text: "I thank for orders, which come as events." };
  const text = `Thank you, ${event.name}! We have your order ${event.order}.`;
  context.logger.info(text);
  return { text };
};
