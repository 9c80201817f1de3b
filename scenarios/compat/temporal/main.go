// Temporal Server as its authors publish it: what Meridian is compared with (scenarios/compat) and replicates with
// (scenarios/interop). Without -config it keeps everything in memory, and is the default of the published module except
// for what is in the file of -settings. With -config it is what that file says.
//
// `describe`, `work` and `replay`, each with an address and a namespace, are clients instead; see describe.go and journey.go.
package main

import (
	"flag"
	"fmt"
	"log"
	"net"
	"os"
	"time"

	"go.temporal.io/server/common/cluster"
	"go.temporal.io/server/common/config"
	"go.temporal.io/server/common/dynamicconfig"
	tlog "go.temporal.io/server/common/log"
	_ "go.temporal.io/server/common/persistence/sql/sqlplugin/mysql"
	"go.temporal.io/server/temporal"
)

const host = "127.0.0.1"

func freePort() int {
	listener, err := net.Listen("tcp", host+":0")
	if err != nil {
		log.Fatal(err)
	}
	defer listener.Close()
	return listener.Addr().(*net.TCPAddr).Port
}

func main() {
	clients := map[string]func(address, namespace string){"describe": describe, "work": work, "replay": replay}
	if len(os.Args) == 4 && clients[os.Args[1]] != nil {
		clients[os.Args[1]](os.Args[2], os.Args[3])
		return
	}
	file := flag.String("config", "", "a configuration file; the other flags then count for nothing")
	port := flag.Int("port", 7233, "gRPC port of the frontend; its HTTP API is on the next one")
	level := flag.String("log", "error", "log level")
	settings := flag.String("settings", "", "a file of dynamic configuration")
	flag.Parse()

	options := []temporal.ServerOption{
		temporal.ForServices(temporal.DefaultServices),
		temporal.InterruptOn(temporal.InterruptCh()),
	}
	if *file != "" {
		options = append(options, temporal.WithServerConfigFilePath(*file))
	} else {
		configuration := inMemory(*port)
		if *settings != "" {
			configuration.DynamicConfigClient = &dynamicconfig.FileBasedClientConfig{Filepath: *settings, PollInterval: time.Minute}
		}
		options = append(options,
			temporal.WithConfig(configuration),
			temporal.WithLogger(tlog.NewZapLogger(tlog.BuildZapLogger(tlog.Config{Level: *level}))),
		)
	}
	server, err := temporal.NewServer(options...)
	if err != nil {
		log.Fatal(err)
	}
	if err := server.Start(); err != nil {
		log.Fatal(err)
	}
}

// inMemory is the configuration of a single cluster that forgets everything when it ends.
func inMemory(port int) *config.Config {
	address := fmt.Sprintf("%s:%d", host, port)
	services := map[string]config.Service{}
	for _, name := range temporal.DefaultServices {
		rpc := config.RPC{BindOnIP: host, MembershipPort: freePort()}
		if rpc.GRPCPort = freePort(); name == "frontend" {
			rpc.GRPCPort, rpc.HTTPPort = port, port+1
		}
		services[name] = config.Service{RPC: rpc}
	}
	store := config.SQL{
		PluginName:        "sqlite",
		DatabaseName:      "compat",
		ConnectAttributes: map[string]string{"mode": "memory", "cache": "shared"},
	}
	return &config.Config{
		Persistence: config.Persistence{
			DefaultStore: "sqlite", VisibilityStore: "sqlite", NumHistoryShards: 4,
			DataStores: map[string]config.DataStore{"sqlite": {SQL: &store}},
		},
		ClusterMetadata: &cluster.Config{
			FailoverVersionIncrement: 10, MasterClusterName: "active", CurrentClusterName: "active",
			ClusterInformation: map[string]cluster.ClusterInformation{
				"active": {Enabled: true, InitialFailoverVersion: 1, RPCAddress: address},
			},
		},
		DCRedirectionPolicy: config.DCRedirectionPolicy{Policy: "noop"},
		PublicClient:        config.PublicClient{HostPort: address},
		Services:            services,
	}
}
