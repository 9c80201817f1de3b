// The trial's workflow. docs/internals/application-trial.md specifies it.

import * as workflow from '@temporalio/workflow';

export type Activities = Record<string, (key: string) => Promise<string>>;

interface State {
  signals: string[];
  updates: string[];
  results: string[];
}

/**
 * Runs its input and then its signals as operations, until one is "close".
 * After "renew", it continues as new whenever it has taken a write, and carries its state.
 */
export async function Account(operations: string[], carried?: State): Promise<State> {
  const state = carried ?? { signals: [], updates: [], results: [] };
  const countWrites = (): number => state.signals.length + state.updates.length;
  const carriedWrites = countWrites();
  const pending = [...operations];
  let renews = false;

  workflow.setHandler(workflow.defineQuery<State>('state'), () => state);
  workflow.setHandler(workflow.defineSignal<[string]>('submit'), (operation) => {
    state.signals.push(operation);
    pending.push(operation);
  });
  workflow.setHandler(workflow.defineUpdate<State, [string]>('record'), (key) => {
    state.updates.push(key);
    // The SDK encodes the result later, when other handlers may have changed the state.
    return { signals: [...state.signals], updates: [...state.updates], results: [...state.results] };
  });

  for (;;) {
    await workflow.condition(() => pending.length > 0 || (renews && countWrites() > carriedWrites));
    if (pending.length === 0) {
      await workflow.condition(workflow.allHandlersFinished);
      return workflow.continueAsNew<typeof Account>(['renew:', ...pending], state);
    }
    const [kind, key] = pending.shift()!.split(':');
    if (kind === 'close') {
      return state;
    }
    if (kind === 'renew') {
      renews = true;
    } else if (kind !== 'note') {
      state.results.push(await execute(kind, key));
    }
  }
}

async function execute(kind: string, key: string): Promise<string> {
  if (kind === 'child') {
    return executeChild(key);
  }
  const proxy = kind === 'local' ? workflow.proxyLocalActivities : workflow.proxyActivities;
  return proxy<Activities>({ startToCloseTimeout: key === 'held' ? '300s' : '3s' })[kind](key);
}

async function executeChild(key: string): Promise<string> {
  const workflowId = `${workflow.workflowInfo().workflowId}.${key}`;
  try {
    const child = await workflow.executeChild(Account, { workflowId, args: [[`charge:${key}`, 'close:']] });
    return child.results[0];
  } catch (error) {
    if (error instanceof workflow.TemporalFailure) {
      return 'child failed';
    }
    throw error;
  }
}
