// Thanks for each order. An event may come twice, with the same context.event.id.
exports.handler = async (event, context) => {
  const text = `Thank you, ${event.name}! We have your order ${event.order}.`;
  context.logger.info(text);
  return { text };
};
