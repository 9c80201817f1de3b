package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log"
	"os"
	"strings"

	"go.temporal.io/api/common/v1"
	"go.temporal.io/server/api/adminservice/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
)

// describe prints the stored state of runs as a server tells it to operators, one line of JSON for each line of standard
// input, which has a workflow id and a run id. A run that is not there is `null`.
func describe(address, namespace string) {
	transport := insecure.NewCredentials()
	if secured := clientTLS(); secured != nil {
		transport = credentials.NewTLS(secured)
	}
	connection, err := grpc.NewClient(address, grpc.WithTransportCredentials(transport))
	if err != nil {
		log.Fatal(err)
	}
	admin := adminservice.NewAdminServiceClient(connection)
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		workflow, run, _ := strings.Cut(lines.Text(), " ")
		answer, err := admin.DescribeMutableState(context.Background(), &adminservice.DescribeMutableStateRequest{
			Namespace: namespace,
			Execution: &common.WorkflowExecution{WorkflowId: workflow, RunId: run},
		})
		if status.Code(err) == codes.NotFound {
			fmt.Println("null")
			continue
		}
		if err != nil {
			log.Fatal(err)
		}
		state, err := protojson.Marshal(answer.GetDatabaseMutableState())
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(string(state))
	}
}

// clientTLS is what the variables of the `temporal` program say; nil without them.
func clientTLS() *tls.Config {
	authority, err := os.ReadFile(os.Getenv("TEMPORAL_TLS_SERVER_CA_CERT_PATH"))
	if err != nil {
		return nil
	}
	own, err := tls.LoadX509KeyPair(os.Getenv("TEMPORAL_TLS_CLIENT_CERT_PATH"), os.Getenv("TEMPORAL_TLS_CLIENT_KEY_PATH"))
	if err != nil {
		log.Fatal(err)
	}
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM(authority)
	return &tls.Config{RootCAs: trusted, Certificates: []tls.Certificate{own}}
}
