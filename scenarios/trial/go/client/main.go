// The trial's client on the Go SDK, with its default retries. ../../stock_clients.py has the protocol.
//
// Arguments: address, certificate folder, task queue.
package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"reflect"
	"strings"
	"time"

	"go.temporal.io/api/serviceerror"
	"go.temporal.io/sdk/client"
	"google.golang.org/genproto/googleapis/rpc/code"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

func callRPC(ctx context.Context, temporal client.Client, namespace, rpc string, fields []byte) (any, error) {
	method := reflect.ValueOf(temporal.OperatorService()).MethodByName(rpc)
	if !method.IsValid() {
		method = reflect.ValueOf(temporal.WorkflowService()).MethodByName(rpc)
	}
	request := reflect.New(method.Type().In(1).Elem())
	if err := protojson.Unmarshal(fields, request.Interface().(proto.Message)); err != nil {
		return nil, err
	}
	if field := request.Elem().FieldByName("Namespace"); field.IsValid() && field.IsZero() {
		field.SetString(namespace)
	}
	timeout := 10 * time.Second
	if strings.HasPrefix(rpc, "Poll") || rpc == "GetWorkflowExecutionHistory" || rpc == "ExecuteMultiOperation" {
		timeout = 70 * time.Second
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	results := method.Call([]reflect.Value{reflect.ValueOf(ctx), request})
	if err, failed := results[1].Interface().(error); failed {
		return nil, err
	}
	response, err := protojson.Marshal(results[0].Interface().(proto.Message))
	return json.RawMessage(response), err
}

func call(temporal client.Client, namespace, taskQueue, method, workflowID, argument string) (value any, err error) {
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
	case "rpc":
		return callRPC(ctx, temporal, namespace, workflowID, must(base64.StdEncoding.DecodeString(argument)))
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
			if value, err := call(temporal, namespace, taskQueue, method, workflowID, argument); err != nil {
				response["error"] = fmt.Sprintf("%T: %v", err, err)
				response["code"] = code.Code(serviceerror.ToStatus(err).Code()).String()
			} else {
				response["value"] = value
			}
			fmt.Println(string(must(json.Marshal(response))))
		}()
	}
}
