package omes

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/temporalio/omes/loadgen"
	"go.temporal.io/api/common/v1"
	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/history/v1"
	"go.temporal.io/api/workflow/v1"
	"go.temporal.io/api/workflowservice/v1"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/log"
	"go.temporal.io/sdk/worker"
	"go.uber.org/zap"
)

const namespace = "default"

type options = map[string]string

// A play is a scenario of omes with the options that make it short.
type play struct {
	scenario string
	length   loadgen.RunConfiguration
	options  options
}

func times(iterations int) loadgen.RunConfiguration {
	return loadgen.RunConfiguration{Iterations: iterations}
}

// stress leaves out what omes would add where a server has it, so that both servers get the same.
func stress(iterations int, more options) play {
	all := options{
		"internal-iterations": "3", "continue-as-new-after-iterations": "2", "sleep-time": "100ms", "nexus-enabled": "false",
		"include-standalone-nexus": "false", "include-standalone-activity": "false", "include-standalone-activity-operator-commands": "false",
	}
	maps.Copy(all, more)
	return play{"throughput_stress", times(iterations), all}
}

func schedules(overlap string) play {
	return play{"scheduler_stress", times(1), options{
		"schedule-creation-per-iteration": "3", "cron-expression": "* * * * * * *", "wait-time-before-cleanup": "6s",
		"scheduled-workflow-type": "SleepScheduledWorkflow", "overlap-policy": overlap, "enable-chasm-scheduler": "false",
	}}
}

const prioritized = `{"count": {"type": "fixed", "value": 5}, "groups": {"all": {"sleepDuration": {"type": "fixed", "value": "10ms"},
	"priorityKeys": {"type": "uniform", "min": 1, "max": 5}, "fairnessKeys": {"type": "uniform", "min": 1, "max": 3}}}}`

var threeSeconds = loadgen.RunConfiguration{Duration: 3 * time.Second}

var plays = map[string]play{
	"one_activity":     {"workflow_with_single_noop_activity", times(50), nil},
	"many_actions":     {"workflow_with_many_actions", times(1), nil},
	"many_task_queues": {"workflow_on_many_task_queues", times(20), options{"task-queue-count": "4"}},
	"timers_at_once":   {"workflow_with_many_timers", times(5), options{"timer-duration": "1s"}},
	"timers_apart":     {"workflow_with_many_timers", times(5), options{"timer-duration": "200ms", "timer-duration-jitter": "1s", "iterations": "2"}},
	"signals":          {"out_of_order_signals", times(10), options{"processing-time-per-signal": "1ms"}},
	"idle": {"long_idle_workflow", times(5), options{
		"idle-duration": "300ms", "activities-per-cycle": "2", "activity-duration": "10ms", "continue-as-new-iterations": "2",
	}},
	"steady":                    {"state_transitions_steady", threeSeconds, options{"state-transitions-per-second": "50"}},
	"backlog":                   {"ebb_and_flow", threeSeconds, options{"period": "2s", "max-backlog": "10"}},
	"stress":                    stress(5, options{"include-describe": "true"}),
	"stress_with_retries":       stress(1, options{"include-retry-scenarios": "true"}),
	"stress_with_priorities":    stress(2, options{"sleep-activity-json": prioritized}),
	"schedules_skip":            schedules("skip"),
	"schedules_buffer_one":      schedules("buffer_one"),
	"schedules_buffer_all":      schedules("buffer_all"),
	"schedules_cancel_other":    schedules("cancel_other"),
	"schedules_terminate_other": schedules("terminate_other"),
}

// Each play has to pass the checks of its scenario. Some scenarios have none, so it also has to leave runs that have all ended well,
// and that the SDK can replay.
func TestOmes(t *testing.T) {
	logger := log.NewStructuredLogger(slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})))
	connection := must(client.Dial(client.Options{HostPort: os.Getenv("SERVER"), Namespace: namespace, Logger: logger}))
	defer connection.Close()
	replayer := worker.NewWorkflowReplayer()
	registerWorkflows(replayer)

	for _, name := range slices.Sorted(maps.Keys(plays)) {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			id := fmt.Sprint(name, "-", time.Now().UnixMilli())
			plays[name].perform(ctx, t, connection, id)
			for _, run := range ended(ctx, t, connection, id) {
				if !plays[name].mayEndAs(run.Status.String()) {
					t.Errorf("%v has ended as %v", run.Execution, run.Status)
				}
				if run.Status == enums.WORKFLOW_EXECUTION_STATUS_TERMINATED {
					continue // It may have had no task that could be replayed.
				}
				if err := replayer.ReplayWorkflowHistory(logger, historyOf(ctx, t, connection, run.Execution)); err != nil {
					t.Errorf("%v cannot be replayed: %v", run.Execution, err)
				}
			}
		})
	}
}

// perform runs the scenario with workers that last until the test ends.
func (p play) perform(ctx context.Context, t *testing.T, connection client.Client, id string) {
	queues := []string{loadgen.TaskQueueForRun(id)}
	for suffix := range must(strconv.Atoi("0" + p.options["task-queue-count"])) {
		queues = append(queues, fmt.Sprint(queues[0], "-", suffix))
	}
	for _, queue := range queues {
		working := newWorker(connection, queue)
		if err := working.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(working.Stop)
	}
	scenario := loadgen.GetScenario(p.scenario)
	info := loadgen.ScenarioInfo{
		ScenarioName: p.scenario, RunID: id, ExecutionID: id, Namespace: namespace, Client: connection,
		Configuration: p.length, Options: scenario.MustResolveOptions(p.options),
		MetricsHandler: client.MetricsNopHandler, Logger: zap.NewExample(zap.IncreaseLevel(zap.WarnLevel)).Sugar(),
	}
	if err := loadgen.ResolveFeatureOptions(ctx, connection, namespace, info.Options, info.Logger); err != nil {
		t.Fatal(err)
	}
	if err := scenario.ExecutorFn().Run(ctx, info); err != nil {
		t.Fatal(err)
	}
}

func (p play) mayEndAs(status string) bool {
	replaced := map[string]string{"cancel_other": "Canceled", "terminate_other": "Terminated"}
	return status == "Completed" || status == "ContinuedAsNew" || status == replaced[p.options["overlap-policy"]]
}

// ended waits until a list shows runs of the play, none of them open.
func ended(ctx context.Context, t *testing.T, connection client.Client, id string) []*workflow.WorkflowExecutionInfo {
	request := &workflowservice.ListWorkflowExecutionsRequest{Query: fmt.Sprintf("TaskQueue STARTS_WITH '%s'", loadgen.TaskQueueForRun(id))}
	open := func(run *workflow.WorkflowExecutionInfo) bool { return run.CloseTime == nil }
	for ; ; time.Sleep(200 * time.Millisecond) {
		listed, err := connection.ListWorkflow(ctx, request)
		if err != nil {
			t.Fatalf("waiting for runs that have all ended: %v", err)
		}
		if len(listed.Executions) > 0 && !slices.ContainsFunc(listed.Executions, open) {
			return listed.Executions
		}
	}
}

func historyOf(ctx context.Context, t *testing.T, connection client.Client, run *common.WorkflowExecution) *history.History {
	whole := &history.History{}
	for events := connection.GetWorkflowHistory(ctx, run.WorkflowId, run.RunId, false, enums.HISTORY_EVENT_FILTER_TYPE_ALL_EVENT); events.HasNext(); {
		event, err := events.Next()
		if err != nil {
			t.Fatalf("the history of %v: %v", run, err)
		}
		whole.Events = append(whole.Events, event)
	}
	return whole
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
