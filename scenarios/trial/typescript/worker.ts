// The trial's worker on the TypeScript SDK.
//
// Arguments: address, certificate folder, gate folder, task queue, workflow cache size.
// The variable NAMESPACE replaces the namespace "orders".

import { randomUUID } from 'node:crypto';
import { appendFileSync, existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';

import { activityInfo } from '@temporalio/activity';
import { NativeConnection, Worker } from '@temporalio/worker';

import { readTls } from './tls';
import type { Activities } from './workflows';

const [address, certificates, gates, taskQueue, cacheSize] = process.argv.slice(2);

async function execute(key: string): Promise<string> {
  const { activityId, activityType, workflowExecution } = activityInfo();
  const { workflowId, runId } = workflowExecution!;
  const name = `${activityType}:${workflowId}:${key}`;
  appendFileSync(join(gates, 'executions'), `${name} ${runId} ${activityId}\n`);
  if (key === 'held') {
    writeFileSync(join(gates, `${name}.started`), '');
    while (!existsSync(join(gates, `${name}.released`))) {
      await setTimeout(50);
    }
  }
  return `${name}:${randomUUID()}`;
}

async function main(): Promise<void> {
  const activities: Activities = { charge: execute, refund: execute, local: execute };
  const worker = await Worker.create({
    connection: await NativeConnection.connect({ address, tls: readTls(certificates) }),
    namespace: process.env.NAMESPACE ?? 'orders',
    taskQueue,
    workflowsPath: require.resolve('./workflows'),
    activities,
    maxCachedWorkflows: Number(cacheSize),
  });
  await worker.run();
}

// Node.js prints an unhandled rejection, and exits with 1.
void main();
