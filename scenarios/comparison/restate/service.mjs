// A Restate service that runs the requested number of durable steps in sequence.
// Usage: node service.mjs PORT

import * as restate from "@restatedev/restate-sdk";

// The size of a workflow's result in `meridian bench`.
const RESULT = "x".repeat(64);

async function run(context, { steps }) {
  for (let step = 0; step < steps; step++) {
    await context.run(() => "done");
  }
  return RESULT;
}

await restate.serve({
  port: Number(process.argv[2]),
  services: [restate.service({ name: "steps", handlers: { run } })],
});
