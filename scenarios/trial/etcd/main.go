// Command etcd is the etcd server of the release that go.mod names. Debian and conda-forge have only 3.4.
package main

import (
	"os"

	"go.etcd.io/etcd/server/v3/etcdmain"
)

func main() {
	etcdmain.Main(os.Args)
}
