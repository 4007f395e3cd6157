package main

import (
	"fmt"
	"time"

	"github.com/redis/go-redis/v9"
)

// The cluster client through a failover and moves. See tests/bin/cluster-clients.
func checkCluster(address, password string) {
	options := redis.ClusterOptions{Addrs: []string{address}, Password: password, ReadTimeout: 10 * time.Second}
	client := redis.NewClusterClient(&options)
	must(len(value(client.ClusterShards(background).Result())) == 1, "CLUSTER SHARDS", "")
	must(value(client.Command(background).Result())["mset"].StepCount == 2, "COMMAND", "")
	value(client.Set(background, "running:go-redis", 1, 0).Result())
	count := int64(0)
	for value(client.Exists(background, "stop").Result()) == 0 {
		found := value(client.Incr(background, fmt.Sprint("go:count:", count%7)).Result())
		must(found == count/7+1, "the counter", found)
		count++
	}
	fmt.Printf("go-redis %s: %d increments, each once\n", redis.Version(), count)
}
