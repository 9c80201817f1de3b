// Package omes runs scenarios of omes, the load and verification tool of Temporal's authors, as tests against a server.
//
// A scenario sends its workflows as data: sets of actions, in the messages of its package kitchensink. The worker that omes has for
// them is not part of its module. This file is one for the actions that the scenarios here use; any other fails its workflow.
package omes

import (
	"context"
	"errors"
	"fmt"
	"math/rand"
	"time"

	"github.com/temporalio/omes/loadgen/ebbandflow"
	sink "github.com/temporalio/omes/loadgen/kitchensink"
	"github.com/temporalio/omes/scenarios"
	"go.temporal.io/api/common/v1"
	"go.temporal.io/sdk/activity"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/converter"
	"go.temporal.io/sdk/temporal"
	"go.temporal.io/sdk/worker"
	"go.temporal.io/sdk/workflow"
)

// The workflow type that carries out actions.
const actor = "kitchenSink"

// registerWorkflows gives a worker, or a replayer, the workflows under the names that scenarios start them by.
func registerWorkflows(registry interface {
	RegisterWorkflowWithOptions(any, workflow.RegisterOptions)
}) {
	for name, function := range map[string]any{
		actor:                               act,
		"ebbAndFlowTrack":                   fillBacklog,
		scenarios.NoopScheduledWorkflowType: func(workflow.Context, []byte) error { return nil },
		// Longer than the second between two starts, so that they overlap.
		scenarios.SleepScheduleWorkflowType: func(ctx workflow.Context, _ []byte) error { return workflow.Sleep(ctx, 1500*time.Millisecond) },
	} {
		registry.RegisterWorkflowWithOptions(function, workflow.RegisterOptions{Name: name})
	}
}

func newWorker(connection client.Client, queue string) worker.Worker {
	made := worker.New(connection, queue, worker.Options{})
	registerWorkflows(made)
	for name, function := range map[string]any{
		"noop":    func(context.Context) error { return nil },
		"delay":   pause,
		"payload": func(_ context.Context, _ []byte, size int32) ([]byte, error) { return make([]byte, size), nil },
		"client": func(ctx context.Context, calls *sink.ExecuteActivityAction_ClientActivity) error {
			info := activity.GetInfo(ctx)
			own := client.StartWorkflowOptions{ID: info.WorkflowExecution.ID, TaskQueue: queue}
			caller := sink.ClientActionsExecutor{Client: connection, WorkflowOptions: own, WorkflowType: actor}
			return caller.ExecuteClientSequence(ctx, calls.ClientSequence)
		},
		"retryable_error": func(ctx context.Context, plan *sink.ExecuteActivityAction_RetryableErrorActivity) error {
			if activity.GetInfo(ctx).Attempt <= plan.FailAttempts {
				return errors.New("this attempt is meant to fail")
			}
			return nil
		},
		"timeout": func(ctx context.Context, plan *sink.ExecuteActivityAction_TimeoutActivity) error {
			return stall(ctx, plan.FailAttempts, plan.FailureDuration.AsDuration())
		},
		"heartbeat": func(ctx context.Context, plan *sink.ExecuteActivityAction_HeartbeatTimeoutActivity) error {
			return stall(ctx, plan.FailAttempts, plan.FailureDuration.AsDuration())
		},
	} {
		made.RegisterActivityWithOptions(function, activity.RegisterOptions{Name: name})
	}
	return made
}

func pause(_ context.Context, duration time.Duration) error {
	time.Sleep(duration)
	return nil
}

// stall never answers its first attempts, so that only a timeout of the server can bring the next one.
func stall(ctx context.Context, attempts int32, duration time.Duration) error {
	if activity.GetInfo(ctx).Attempt > attempts {
		return nil
	}
	time.Sleep(duration)
	return activity.ErrResultPending
}

// run is what the actions of one run share.
type run struct {
	state *sink.WorkflowState
	// Whether an action has ended the run, and with which error; continuing as new is one.
	ended bool
	err   error
}

func act(ctx workflow.Context, input *sink.WorkflowInput) error {
	r := &run{state: &sink.WorkflowState{}}
	if err := errors.Join(
		workflow.SetQueryHandler(ctx, "report_state", func(any) (*sink.WorkflowState, error) { return r.state, nil }),
		workflow.SetUpdateHandler(ctx, "do_actions_update", func(ctx workflow.Context, update *sink.DoActionsUpdate) error {
			return r.set(ctx, update.GetDoActions())
		}),
	); err != nil {
		return err
	}
	beside := func(sets ...*sink.ActionSet) {
		workflow.Go(ctx, func(ctx workflow.Context) {
			for _, set := range sets {
				if err := r.set(ctx, set); err != nil {
					r.ended, r.err = true, err
					return
				}
			}
		})
	}
	beside(input.GetInitialActions()...)
	workflow.Go(ctx, func(ctx workflow.Context) {
		for signals := workflow.GetSignalChannel(ctx, "do_actions_signal"); ; {
			var signal *sink.DoSignal_DoSignalActions
			signals.Receive(ctx, &signal)
			beside(signal.GetDoActions(), signal.GetDoActionsInMain())
		}
	})
	if err := workflow.Await(ctx, func() bool { return r.ended }); err != nil {
		return err
	}
	return r.err
}

func fillBacklog(ctx workflow.Context, input *ebbandflow.WorkflowParams) (ebbandflow.WorkflowOutput, error) {
	all := &sink.ActionSet{Concurrent: true}
	for _, sleep := range input.SleepActivities.Sample(rand.New(rand.NewSource(0))) {
		all.Actions = append(all.Actions, &sink.Action{Variant: &sink.Action_ExecActivity{ExecActivity: sleep}})
	}
	return ebbandflow.WorkflowOutput{}, new(run).set(ctx, all)
}

func (r *run) set(ctx workflow.Context, set *sink.ActionSet) error {
	var failed error
	running := workflow.NewWaitGroup(ctx)
	for _, action := range set.GetActions() {
		if set.Concurrent {
			running.Go(ctx, func(ctx workflow.Context) {
				if err := r.action(ctx, action); err != nil {
					failed = err
				}
			})
		} else if err := r.action(ctx, action); err != nil {
			return err
		}
	}
	running.Wait(ctx)
	return failed
}

func (r *run) action(ctx workflow.Context, action *sink.Action) error {
	switch it := action.Variant.(type) {
	case *sink.Action_NestedActionSet:
		return r.set(ctx, it.NestedActionSet)
	case *sink.Action_Timer:
		return workflow.Sleep(ctx, time.Duration(it.Timer.Milliseconds)*time.Millisecond)
	case *sink.Action_ExecActivity:
		return runActivity(ctx, it.ExecActivity)
	case *sink.Action_ExecChildWorkflow:
		return runChild(ctx, it.ExecChildWorkflow)
	case *sink.Action_SetWorkflowState:
		r.state = it.SetWorkflowState
		return nil
	case *sink.Action_AwaitWorkflowState:
		return workflow.Await(ctx, func() bool { return r.state.Kvs[it.AwaitWorkflowState.Key] == it.AwaitWorkflowState.Value })
	case *sink.Action_ReturnResult:
		r.ended = true
		return nil
	case *sink.Action_ContinueAsNew:
		return workflow.NewContinueAsNewError(ctx, actor, raw(it.ContinueAsNew.Arguments)...)
	}
	return fmt.Errorf("this worker does not know the action %T", action.Variant)
}

func runActivity(ctx workflow.Context, plan *sink.ExecuteActivityAction) error {
	name, arguments := sink.ActivityNameAndArgs(plan)
	timeout, retries := plan.StartToCloseTimeout.AsDuration(), sink.ConvertFromPBRetryPolicy(plan.RetryPolicy)
	if plan.GetIsLocal() != nil {
		local := workflow.WithLocalActivityOptions(ctx, workflow.LocalActivityOptions{StartToCloseTimeout: timeout, RetryPolicy: retries})
		return workflow.ExecuteLocalActivity(local, name, arguments...).Get(ctx, nil)
	}
	remote, cancel := workflow.WithCancel(workflow.WithActivityOptions(ctx, workflow.ActivityOptions{
		StartToCloseTimeout: timeout,
		HeartbeatTimeout:    plan.HeartbeatTimeout.AsDuration(),
		RetryPolicy:         retries,
		Priority: temporal.Priority{
			PriorityKey: int(plan.Priority.GetPriorityKey()), FairnessKey: plan.FairnessKey, FairnessWeight: plan.FairnessWeight,
		},
	}))
	result := workflow.ExecuteActivity(remote, name, arguments...)
	if plan.AwaitableChoice.GetCancelAfterStarted() != nil {
		// A workflow is not told that an activity has started: it cancels in a later task.
		if err := workflow.Sleep(ctx, time.Millisecond); err != nil {
			return err
		}
		cancel()
		if temporal.IsCanceledError(result.Get(ctx, nil)) {
			return nil
		}
	}
	return result.Get(ctx, nil)
}

func runChild(ctx workflow.Context, plan *sink.ExecuteChildWorkflowAction) error {
	var attributes []temporal.SearchAttributeUpdate
	for _, name := range workflow.DeterministicKeys(plan.SearchAttributes) {
		var value string
		if err := converter.GetDefaultDataConverter().FromPayload(plan.SearchAttributes[name], &value); err != nil {
			return err
		}
		attributes = append(attributes, temporal.NewSearchAttributeKeyKeyword(name).ValueSet(value))
	}
	options := workflow.ChildWorkflowOptions{WorkflowID: plan.WorkflowId, TypedSearchAttributes: temporal.NewSearchAttributes(attributes...)}
	return workflow.ExecuteChildWorkflow(workflow.WithChildOptions(ctx, options), actor, raw(plan.Input)...).Get(ctx, nil)
}

// raw makes arguments of payloads that are encoded already.
func raw(payloads []*common.Payload) (arguments []any) {
	for _, payload := range payloads {
		arguments = append(arguments, converter.NewRawValue(payload))
	}
	return arguments
}
