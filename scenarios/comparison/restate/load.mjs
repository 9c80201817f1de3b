// Calls the service in a closed loop, waits for the open calls, and prints the totals as JSON.
// Usage: node load.mjs PORT STEPS IN_FLIGHT SECONDS

import http from "node:http";
import { text } from "node:stream/consumers";

const [port, steps, inFlight, seconds] = process.argv.slice(2).map(Number);
// The size of a workflow's input in `meridian bench`.
const body = JSON.stringify({ steps, filler: "x".repeat(256) });
const options = {
  host: "127.0.0.1",
  port,
  path: "/steps/run",
  method: "POST",
  headers: { "content-type": "application/json" },
  agent: new http.Agent({ keepAlive: true }),
};

async function call() {
  const response = await new Promise((resolve, reject) => http.request(options, resolve).on("error", reject).end(body));
  const result = await text(response);
  if (response.statusCode !== 200) throw new Error(`Restate returned ${response.statusCode}: ${result}`);
}

const latencies = [];
const start = performance.now();

async function loop() {
  do {
    const sent = performance.now();
    await call();
    latencies.push(performance.now() - sent);
  } while (performance.now() - start < seconds * 1000);
}

await Promise.all(Array.from({ length: inFlight }, loop));
const elapsed = (performance.now() - start) / 1000;
latencies.sort((a, b) => a - b);
console.log(JSON.stringify({ workflows: latencies.length, seconds: elapsed, p50_ms: latencies[latencies.length >> 1] }));
