// Runs whenever its schedule says so.
exports.handler = async () => {
  const now = new Date();
  console.log("it is", now);
  return { ran: now };
};
