// The trial's worker on the Go SDK. docs/internals/application-trial.md specifies the workflow.
//
// Arguments: address, certificate folder, gate folder, task queue, workflow cache size.
// The variable NAMESPACE replaces the namespace "orders".
package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.temporal.io/sdk/activity"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/worker"
	"go.temporal.io/sdk/workflow"
)

type State struct {
	Signals []string `json:"signals"`
	Updates []string `json:"updates"`
	Results []string `json:"results"`
}

// Account runs its input and then its signals as operations, until one is "close".
// After "renew", it continues as new whenever it has taken a write, and carries its state.
func Account(ctx workflow.Context, operations []string, carried *State) (State, error) {
	state := *cmp.Or(carried, &State{[]string{}, []string{}, []string{}})
	writes := func() int { return len(state.Signals) + len(state.Updates) }
	carriedWrites := writes()
	renews := false
	pending := slices.Clone(operations)
	if err := workflow.SetQueryHandler(ctx, "state", func() (State, error) { return state, nil }); err != nil {
		return state, err
	}
	err := workflow.SetUpdateHandler(ctx, "record", func(_ workflow.Context, key string) (State, error) {
		state.Updates = append(state.Updates, key)
		return state, nil
	})
	if err != nil {
		return state, err
	}
	signals := workflow.GetSignalChannel(ctx, "submit")
	workflow.Go(ctx, func(ctx workflow.Context) {
		var operation string
		// A blocked Receive would take a signal from the channel before this coroutine records it.
		for workflow.Await(ctx, func() bool { return signals.Len() > 0 }) == nil && signals.ReceiveAsync(&operation) {
			state.Signals = append(state.Signals, operation)
			pending = append(pending, operation)
		}
	})
	for {
		if err := workflow.Await(ctx, func() bool { return len(pending) > 0 || renews && writes() > carriedWrites }); err != nil {
			return state, err
		}
		if len(pending) == 0 {
			// The handlers of this workflow task must run first, or their writes would be dropped.
			err := workflow.Await(ctx, func() bool {
				return signals.Len() == 0 && workflow.AllHandlersFinished(ctx)
			})
			return state, cmp.Or(err, workflow.NewContinueAsNewError(ctx, Account, append([]string{"renew:"}, pending...), &state))
		}
		kind, key, _ := strings.Cut(pending[0], ":")
		pending = pending[1:]
		if kind == "close" {
			return state, nil
		}
		if kind == "renew" {
			renews = true
		} else if kind != "note" {
			result, err := execute(ctx, kind, key)
			if err != nil {
				return state, err
			}
			state.Results = append(state.Results, result)
		}
	}
}

func execute(ctx workflow.Context, kind, key string) (result string, err error) {
	timeout := 3 * time.Second
	if key == "held" {
		timeout = 300 * time.Second
	}
	switch kind {
	case "child":
		id := workflow.GetInfo(ctx).WorkflowExecution.ID + "." + key
		ctx = workflow.WithChildOptions(ctx, workflow.ChildWorkflowOptions{WorkflowID: id})
		var child State
		if workflow.ExecuteChildWorkflow(ctx, "Account", []string{"charge:" + key, "close:"}).Get(ctx, &child) != nil {
			return "child failed", nil
		}
		return child.Results[0], nil
	case "local":
		ctx = workflow.WithLocalActivityOptions(ctx, workflow.LocalActivityOptions{StartToCloseTimeout: timeout})
		err = workflow.ExecuteLocalActivity(ctx, kind, key).Get(ctx, &result)
	default:
		ctx = workflow.WithActivityOptions(ctx, workflow.ActivityOptions{StartToCloseTimeout: timeout})
		err = workflow.ExecuteActivity(ctx, kind, key).Get(ctx, &result)
	}
	return result, err
}

func newActivity(gates, kind string) func(context.Context, string) (string, error) {
	record := must(os.OpenFile(filepath.Join(gates, "executions"), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600))
	return func(ctx context.Context, key string) (string, error) {
		info := activity.GetInfo(ctx)
		name := fmt.Sprintf("%s:%s:%s", kind, info.WorkflowExecution.ID, key)
		must(fmt.Fprintln(record, name, info.WorkflowExecution.RunID, info.ActivityID))
		if key == "held" {
			gate := filepath.Join(gates, name)
			if err := os.WriteFile(gate+".started", nil, 0o600); err != nil {
				return "", err
			}
			for _, err := os.Stat(gate + ".released"); err != nil; _, err = os.Stat(gate + ".released") {
				time.Sleep(50 * time.Millisecond)
			}
		}
		return name + ":" + rand.Text(), nil
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	address, certificates, gates, taskQueue, cacheSize := os.Args[1], os.Args[2], os.Args[3], os.Args[4], os.Args[5]
	authorities := x509.NewCertPool()
	authorities.AppendCertsFromPEM(must(os.ReadFile(certificates + "/ca.pem")))
	identity := must(tls.LoadX509KeyPair(certificates+"/operator.pem", certificates+"/operator.key"))
	connection := client.ConnectionOptions{TLS: &tls.Config{RootCAs: authorities, Certificates: []tls.Certificate{identity}}}
	namespace := cmp.Or(os.Getenv("NAMESPACE"), "orders")
	temporal := must(client.Dial(client.Options{HostPort: address, Namespace: namespace, ConnectionOptions: connection}))

	worker.SetStickyWorkflowCacheSize(must(strconv.Atoi(cacheSize)))
	accounts := worker.New(temporal, taskQueue, worker.Options{})
	accounts.RegisterWorkflow(Account)
	for _, kind := range []string{"charge", "refund", "local"} {
		accounts.RegisterActivityWithOptions(newActivity(gates, kind), activity.RegisterOptions{Name: kind})
	}
	log.Fatal(accounts.Run(nil))
}
