// Greets whoever the event names.
exports.handler = async (event) => {
  const { name = "world" } = event;
  console.log("greeting", name);
  return { greeting: `Hello, ${name}!` };
};
