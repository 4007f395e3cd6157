// Program etcd is etcd, for the test cluster and as the peer of `make bench-replication`.
//
// Debian 12 and conda-forge have only version 3.4, which is too old for a fair comparison.
package main

import (
	"os"

	"go.etcd.io/etcd/server/v3/etcdmain"
)

func main() {
	etcdmain.Main(os.Args)
}
