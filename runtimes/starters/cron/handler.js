// Runs on the schedule in function.yaml.
exports.handler = async () => {
  const now = new Date();
  console.log("current time:", now);
  return { ran: now };
};
