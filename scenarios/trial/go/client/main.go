// The trial's client on the Go SDK, with its default retries. ../../stock_clients.py has the protocol.
//
// Arguments: address, certificate folder, task queue.
package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"strings"

	"go.temporal.io/sdk/client"
)

func call(temporal client.Client, taskQueue, method, workflowID, argument string) (value any, err error) {
	ctx := context.Background()
	switch method {
	case "start":
		// The SDK would otherwise hide the error of a start that was applied twice.
		options := client.StartWorkflowOptions{ID: workflowID, TaskQueue: taskQueue, WorkflowExecutionErrorWhenAlreadyStarted: true}
		_, err = temporal.ExecuteWorkflow(ctx, options, "Account", []string{argument})
	case "signal":
		err = temporal.SignalWorkflow(ctx, workflowID, "", "submit", argument)
	case "update":
		handle, failure := temporal.UpdateWorkflow(ctx, client.UpdateWorkflowOptions{
			WorkflowID:   workflowID,
			UpdateName:   "record",
			Args:         []any{argument},
			WaitForStage: client.WorkflowUpdateStageCompleted,
		})
		if failure != nil {
			return nil, failure
		}
		err = handle.Get(ctx, &value)
	case "query":
		encoded, failure := temporal.QueryWorkflow(ctx, workflowID, "", "state")
		if failure != nil {
			return nil, failure
		}
		err = encoded.Get(&value)
	case "result":
		err = temporal.GetWorkflow(ctx, workflowID, "").Get(ctx, &value)
	default:
		err = fmt.Errorf("unknown method %s", method)
	}
	return value, err
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	address, certificates, taskQueue := os.Args[1], os.Args[2], os.Args[3]
	authorities := x509.NewCertPool()
	authorities.AppendCertsFromPEM(must(os.ReadFile(certificates + "/ca.pem")))
	identity := must(tls.LoadX509KeyPair(certificates+"/operator.pem", certificates+"/operator.key"))
	options := client.ConnectionOptions{TLS: &tls.Config{RootCAs: authorities, Certificates: []tls.Certificate{identity}}}
	connection := must(client.Dial(client.Options{HostPort: address, ConnectionOptions: options}))

	clients := map[string]client.Client{}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		number, namespace, method, workflowID, argument := words[0], words[1], words[2], words[3], words[4]
		if clients[namespace] == nil {
			clients[namespace] = must(client.NewClientFromExisting(connection, client.Options{Namespace: namespace}))
		}
		temporal := clients[namespace]
		go func() {
			response := map[string]any{"number": number}
			if value, err := call(temporal, taskQueue, method, workflowID, argument); err != nil {
				response["error"] = fmt.Sprintf("%T: %v", err, err)
			} else {
				response["value"] = value
			}
			fmt.Println(string(must(json.Marshal(response))))
		}()
	}
}
