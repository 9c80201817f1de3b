// Serves Temporal's Web UI for one frontend.
package main

import (
	"flag"

	"github.com/temporalio/ui-server/v2/server"
	"github.com/temporalio/ui-server/v2/server/config"
	"github.com/temporalio/ui-server/v2/server/server_options"
)

func main() {
	address := flag.String("address", "127.0.0.1:7233", "the frontend's gRPC address")
	host := flag.String("host", "127.0.0.1", "where to listen")
	port := flag.Int("port", 8080, "where to listen; 0 takes a free port and prints it")
	pages := flag.String("pages", "", "folder with the built pages of another release")
	quiet := flag.Bool("quiet", false, "log no requests")
	var tls config.TLS
	flag.StringVar(&tls.CaFile, "tls-ca", "", "the CA of the frontend")
	flag.StringVar(&tls.CertFile, "tls-cert", "", "the certificate to present to the frontend")
	flag.StringVar(&tls.KeyFile, "tls-key", "", "the key of that certificate")
	flag.StringVar(&tls.ServerName, "tls-server-name", "", "the name in the frontend's certificate")
	flag.Parse()
	tls.EnableHostVerification = tls.ServerName != ""

	ui := server.NewServer(server_options.WithConfigProvider(&config.Config{
		TemporalGRPCAddress: *address,
		TLS:                 tls,
		Host:                *host,
		Port:                *port,
		EnableUI:            true,
		UIAssetPath:         *pages,
		DefaultNamespace:    "default",
		DisableNewsFetch:    true,
		HideLogs:            *quiet,
		// Without TLS a browser sends the token against forged requests only over a cookie that is not marked secure.
		CORS: config.CORS{CookieInsecure: true},
	}))
	defer ui.Stop()
	// It ends the process itself when it cannot listen.
	_ = ui.Start()
}
