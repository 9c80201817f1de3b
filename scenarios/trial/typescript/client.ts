// The trial's client on the TypeScript SDK, with its default retries. ../stock_clients.py has the
// protocol.
//
// Arguments: address, certificate folder, task queue.

import { createInterface } from 'node:readline';
import { inspect } from 'node:util';

import { status } from '@grpc/grpc-js';
import { Client, Connection, isGrpcServiceError } from '@temporalio/client';
import type { Message, Service, rpc } from 'protobufjs';
import { fromJson, toJson } from 'protobufjs/ext/protojson';

import { readTls } from './tls';

const [address, certificates, taskQueue] = process.argv.slice(2);
const LONG_POLL = /^(Poll.*|GetWorkflowExecutionHistory|ExecuteMultiOperation)$/;

const connection = Connection.lazy({ address, tls: readTls(certificates) });
// This SDK retries in an interceptor, which would also retry the calls of its gRPC stubs.
const bareConnection = Connection.lazy({
  address,
  tls: readTls(certificates),
  interceptors: [],
  // grpc-js drops the calls in flight if a ping is due after a GOAWAY, also with Temporal Server.
  channelArgs: { 'grpc.keepalive_time_ms': undefined },
});

/** Returns the descriptor of a service. The SDK's type declarations omit the descriptors. */
function describeService(name: string): Service {
  return require('@temporalio/proto').lookupService(name);
}

const OPERATOR = describeService('temporal.api.operatorservice.v1.OperatorService');
const WORKFLOW = describeService('temporal.api.workflowservice.v1.WorkflowService');

async function callRpc(namespace: string, name: string, fields: object): Promise<unknown> {
  const isOperator = name in OPERATOR.methods;
  const method = (isOperator ? OPERATOR : WORKFLOW).methods[name];
  method.resolve();
  const requestType = method.resolvedRequestType!;
  const defaults = 'namespace' in requestType.fields ? { namespace } : {};
  const request = fromJson(requestType, { ...defaults, ...fields });
  const stub: rpc.Service = isOperator ? bareConnection.operatorService : bareConnection.workflowService;
  const send: (request: Message) => Promise<Message> = Reflect.get(stub, name[0].toLowerCase() + name.slice(1));
  const deadline = Date.now() + (LONG_POLL.test(name) ? 70_000 : 10_000);
  const response = await bareConnection.withDeadline(deadline, () => send.call(stub, request));
  return toJson(method.resolvedResponseType!, response);
}

async function call(namespace: string, method: string, workflowId: string, argument: string): Promise<unknown> {
  const workflows = new Client({ connection, namespace }).workflow;
  const handle = workflows.getHandle(workflowId);
  switch (method) {
    case 'start':
      await workflows.start('Account', { workflowId, taskQueue, args: [[argument]] });
      return undefined;
    case 'signal':
      return handle.signal('submit', argument);
    case 'update':
      return handle.executeUpdate('record', { args: [argument] });
    case 'query':
      return handle.query('state');
    case 'result':
      return handle.result();
    case 'rpc':
      return callRpc(namespace, workflowId, JSON.parse(Buffer.from(argument, 'base64').toString()));
    default:
      throw new Error(`unknown method ${method}`);
  }
}

/** Joins the messages of an error and its causes, because the SDK wraps the server's status. */
function describeError(error: unknown): string {
  if (!(error instanceof Error)) {
    return inspect(error);
  }
  return error.cause === undefined ? String(error) : `${error}: ${describeError(error.cause)}`;
}

async function respond(line: string): Promise<void> {
  const [number, namespace, method, workflowId, argument] = line.split(' ');
  try {
    console.log(JSON.stringify({ number, value: await call(namespace, method, workflowId, argument) }));
  } catch (error) {
    const code = isGrpcServiceError(error) ? status[error.code] : undefined;
    console.log(JSON.stringify({ number, error: describeError(error), code }));
  }
}

createInterface({ input: process.stdin }).on('line', respond);
