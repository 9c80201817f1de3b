// Temporal Server as its authors publish it: what Meridian is compared with (scenarios/compat) and replicates with
// (scenarios/interop). Without -config it keeps everything in memory, and is the default of the published module except
// for what is given with -set. With -config it is what that file says.
//
// `describe`, `work` and `replay`, each with an address and a namespace, are clients instead; see describe.go and journey.go.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"net"
	"os"
	"strings"

	"go.temporal.io/server/common/cluster"
	"go.temporal.io/server/common/config"
	"go.temporal.io/server/common/dynamicconfig"
	tlog "go.temporal.io/server/common/log"
	_ "go.temporal.io/server/common/persistence/sql/sqlplugin/mysql"
	"go.temporal.io/server/temporal"
)

const host = "127.0.0.1"

// settings are dynamic configuration: each one is -set KEY=JSON.
type settings struct{ values dynamicconfig.StaticClient }

func (s settings) String() string { return "" }

func (s settings) Set(text string) error {
	key, value, found := strings.Cut(text, "=")
	if !found {
		return fmt.Errorf("%q is not KEY=JSON", text)
	}
	var parsed any
	if err := json.Unmarshal([]byte(value), &parsed); err != nil {
		return err
	}
	if number, ok := parsed.(float64); ok && number == float64(int(number)) {
		parsed = int(number)
	}
	s.values[dynamicconfig.MakeKey(key)] = parsed
	return nil
}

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
	set := settings{dynamicconfig.StaticClient{}}
	flag.Var(set, "set", "dynamic configuration, KEY=JSON; may be repeated")
	flag.Parse()

	options := []temporal.ServerOption{
		temporal.ForServices(temporal.DefaultServices),
		temporal.InterruptOn(temporal.InterruptCh()),
	}
	if *file != "" {
		options = append(options, temporal.WithServerConfigFilePath(*file))
	} else {
		options = append(options,
			temporal.WithConfig(inMemory(*port)),
			temporal.WithLogger(tlog.NewZapLogger(tlog.BuildZapLogger(tlog.Config{Level: *level}))),
			temporal.WithDynamicConfigClient(set.values),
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
