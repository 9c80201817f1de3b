package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"go.temporal.io/api/enums/v1"
	"go.temporal.io/sdk/activity"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/temporal"
	"go.temporal.io/sdk/worker"
	"go.temporal.io/sdk/workflow"
)

// Journey is the workflow of scenarios/interop/journey.py for the Go SDK: it goes on, run after run, until it is told to
// finish, and returns what it was given.
func Journey(ctx workflow.Context, stage int64, given []string) ([]string, error) {
	err := workflow.SetUpdateHandler(ctx, "put", func(_ workflow.Context, item string) (int, error) {
		given = append(given, item)
		return len(given), nil
	})
	finish := workflow.GetSignalChannel(ctx, "finish")
	for round := 0; round < 6 && finish.Len() == 0 && err == nil; round++ {
		stage++
		leg := workflow.WithChildOptions(ctx, workflow.ChildWorkflowOptions{
			WorkflowID:            fmt.Sprintf("%s-leg-%d", workflow.GetInfo(ctx).WorkflowExecution.ID, stage),
			WorkflowIDReusePolicy: enums.WORKFLOW_ID_REUSE_POLICY_TERMINATE_IF_RUNNING,
		})
		// A leg may have lost to its twin of the other side of a partition.
		_ = workflow.ExecuteChildWorkflow(leg, Leg).Get(ctx, nil)
		err = errors.Join(
			workflow.UpsertTypedSearchAttributes(ctx, temporal.NewSearchAttributeKeyInt64("Stage").ValueSet(stage)),
			workflow.Sleep(ctx, 2*time.Second),
		)
	}
	for item := ""; workflow.GetSignalChannel(ctx, "add").ReceiveAsync(&item); {
		given = append(given, item)
	}
	if err != nil || finish.Len() > 0 {
		return given, err
	}
	return nil, workflow.NewContinueAsNewError(ctx, Journey, stage, given)
}

// Leg is a child with an activity that has to be tried again.
func Leg(ctx workflow.Context) error {
	ctx = workflow.WithActivityOptions(ctx, workflow.ActivityOptions{
		StartToCloseTimeout: 5 * time.Second,
		RetryPolicy:         &temporal.RetryPolicy{InitialInterval: 100 * time.Millisecond},
	})
	return workflow.ExecuteActivity(ctx, Resume).Get(ctx, nil)
}

// Resume fails unless an attempt before it has left a heartbeat.
func Resume(ctx context.Context) error {
	if activity.HasHeartbeatDetails(ctx) {
		return nil
	}
	activity.RecordHeartbeat(ctx, "half")
	return errors.New("half is done")
}

func dial(address, namespace string) client.Client {
	secured := client.ConnectionOptions{TLS: clientTLS()}
	connected, err := client.Dial(client.Options{HostPort: address, Namespace: namespace, ConnectionOptions: secured})
	if err != nil {
		log.Fatal(err)
	}
	return connected
}

// work is a worker of journeys until it is ended.
func work(address, namespace string) {
	journeys := worker.New(dial(address, namespace), "journeys-go", worker.Options{})
	journeys.RegisterWorkflow(Journey)
	journeys.RegisterWorkflow(Leg)
	journeys.RegisterActivity(Resume)
	if err := journeys.Run(worker.InterruptCh()); err != nil {
		log.Fatal(err)
	}
}

// replay replays the runs that standard input names, as for describe, and fails with the first one that cannot be.
func replay(address, namespace string) {
	service, replayer := dial(address, namespace).WorkflowService(), worker.NewWorkflowReplayer()
	replayer.RegisterWorkflow(Journey)
	replayer.RegisterWorkflow(Leg)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		id, run, _ := strings.Cut(lines.Text(), " ")
		execution := workflow.Execution{ID: id, RunID: run}
		if err := replayer.ReplayWorkflowExecution(context.Background(), service, nil, namespace, execution); err != nil {
			log.Fatal(lines.Text(), ": ", err)
		}
	}
}
