// Program etcdload measures the throughput of a group of etcd servers, as `kvs-client bench` does for our server. Each
// client sends its next request when it has the previous response.
//
//	etcdload --endpoints 127.0.0.1:2379 --clients 64 --reads 0 --seconds 5
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	keys       = 10_000
	valueBytes = 150
	// More connections than this make etcd slower.
	mostConnections = 16
)

func main() {
	endpoints := flag.String("endpoints", "127.0.0.1:2379", "addresses of the servers, with commas between them")
	clients := flag.Int("clients", 64, "clients that send requests at the same time")
	reads := flag.Bool("reads", false, "send linearizable gets instead of puts")
	seconds := flag.Int("seconds", 5, "duration of the measurement")
	flag.Parse()

	connections := make([]*clientv3.Client, min(*clients, mostConnections))
	for i := range connections {
		connection, err := clientv3.New(clientv3.Config{Endpoints: strings.Split(*endpoints, ","), DialTimeout: 5 * time.Second})
		if err != nil {
			log.Fatalf("can't connect: %v", err)
		}
		defer connection.Close()
		connections[i] = connection
	}
	value := strings.Repeat("v", valueBytes)
	request := func(connection *clientv3.Client) error {
		key := fmt.Sprintf("a-key-of-24-bytes-%06d", rand.IntN(keys))
		if *reads {
			_, err := connection.Get(context.Background(), key)
			return err
		}
		_, err := connection.Put(context.Background(), key, value)
		return err
	}

	latencies := make([][]time.Duration, *clients)
	began := time.Now()
	end := began.Add(time.Duration(*seconds) * time.Second)
	var running sync.WaitGroup
	for i := range *clients {
		running.Go(func() {
			for time.Now().Before(end) {
				sent := time.Now()
				if err := request(connections[i%len(connections)]); err != nil {
					log.Fatalf("a request failed: %v", err)
				}
				latencies[i] = append(latencies[i], time.Since(sent))
			}
		})
	}
	running.Wait()
	passed := time.Since(began)
	all := slices.Concat(latencies...)
	slices.Sort(all)
	fmt.Printf("%d requests, %.0f per second, p50 %.3f ms, p99 %.3f ms\n",
		len(all), float64(len(all))/passed.Seconds(), milliseconds(all[len(all)/2]), milliseconds(all[len(all)*99/100]))
}

func milliseconds(duration time.Duration) float64 { return float64(duration.Microseconds()) / 1000 }
