// Reads a JSON list of simulations, and prints one verdict per line.
import { json } from "node:stream/consumers";
import { runSimulation } from "@cloud-copilot/iam-simulate";

for (const simulation of await json(process.stdin)) {
  const result = await runSimulation(simulation, {});
  console.log(result.overallResult ?? JSON.stringify(result.errors));
}
