// Runs workflows of one activity on a Go SDK worker with default options, and prints their number as
// JSON. The activity takes a second.
//
// Arguments: address, namespace, concurrent workflows, duration. The variables of the `temporal`
// CLI name the certificates.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log"
	"log/slog"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.temporal.io/sdk/client"
	sdklog "go.temporal.io/sdk/log"
	"go.temporal.io/sdk/worker"
	"go.temporal.io/sdk/workflow"
)

const (
	taskQueue    = "go-sdk-load"
	activityTime = time.Second
)

// Measure returns the length of its input, which an activity computes.
func Measure(ctx workflow.Context, input string) (int, error) {
	ctx = workflow.WithStartToCloseTimeout(ctx, time.Minute)
	var length int
	err := workflow.ExecuteActivity(ctx, Length, input).Get(ctx, &length)
	return length, err
}

// Length is the activity of Measure.
func Length(_ context.Context, input string) (int, error) {
	time.Sleep(activityTime)
	return len(input), nil
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func connect(address, namespace string) client.Client {
	authorities := x509.NewCertPool()
	authorities.AppendCertsFromPEM(must(os.ReadFile(os.Getenv("TEMPORAL_TLS_SERVER_CA_CERT_PATH"))))
	own := must(tls.LoadX509KeyPair(os.Getenv("TEMPORAL_TLS_CLIENT_CERT_PATH"), os.Getenv("TEMPORAL_TLS_CLIENT_KEY_PATH")))
	warnings := slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})
	return must(client.Dial(client.Options{
		HostPort:          address,
		Namespace:         namespace,
		Logger:            sdklog.NewStructuredLogger(slog.New(warnings)),
		ConnectionOptions: client.ConnectionOptions{TLS: &tls.Config{RootCAs: authorities, Certificates: []tls.Certificate{own}}},
	}))
}

func runWorkflow(temporal client.Client) {
	ctx, input := context.Background(), strings.Repeat("x", 256)
	run := must(temporal.ExecuteWorkflow(ctx, client.StartWorkflowOptions{TaskQueue: taskQueue}, Measure, input))
	var length int
	if err := run.Get(ctx, &length); err != nil || length != len(input) {
		log.Fatalf("workflow %s returned %d, %v", run.GetID(), length, err)
	}
}

func main() {
	if len(os.Args) != 5 {
		log.Fatal("usage: go-sdk-load ADDRESS NAMESPACE IN_FLIGHT DURATION")
	}
	inFlight, duration := must(strconv.Atoi(os.Args[3])), must(time.ParseDuration(os.Args[4]))
	temporal := connect(os.Args[1], os.Args[2])
	tasks := worker.New(temporal, taskQueue, worker.Options{})
	tasks.RegisterWorkflow(Measure)
	tasks.RegisterActivity(Length)
	if err := tasks.Start(); err != nil {
		log.Fatal(err)
	}
	defer tasks.Stop()

	var finished atomic.Int64
	var starters sync.WaitGroup
	start := time.Now()
	for nth := range inFlight {
		starters.Go(func() {
			// Otherwise all activities would begin and end together.
			time.Sleep(activityTime * time.Duration(nth) / time.Duration(inFlight))
			for time.Since(start) < duration {
				runWorkflow(temporal)
				finished.Add(1)
			}
		})
	}
	starters.Wait()
	fmt.Printf("{\"workflows\": %d, \"seconds\": %f}\n", finished.Load(), time.Since(start).Seconds())
}
