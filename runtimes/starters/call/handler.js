// Returns a greeting for the name in the event.
exports.handler = async (event) => {
  const { name = "world" } = event;
  console.log("greeting", name);
  return { greeting: `Hello, ${name}!` };
};
