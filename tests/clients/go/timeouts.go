// go-redis with the timeouts of docs/connect.md, behind node/silent_proxy.js.
package main

import (
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/redis/go-redis/v9"
)

func checkTimeouts(address, password string) {
	client := redis.NewClient(&redis.Options{
		Addr: address, Password: password, DialTimeout: 2 * time.Second, ReadTimeout: 10 * time.Second,
	})
	count := value(client.Incr(background, "go:silence-1").Result())
	must(count == 2, "the write is not resent", count)

	refused(client.BLPop(background, time.Second, "go:silence-2").Err(), "timeout")
	err := client.BLPop(background, time.Second, "go:silence-2").Err()
	must(errors.Is(err, redis.Nil), "BLPOP after a timeout", err)

	subscriber := client.Subscribe(background, "go:news")
	value(subscriber.Receive(background))
	succeeds(subscriber.Ping(background, "silence-3"))
	_, err = subscriber.ReceiveTimeout(background, 10*time.Second)
	must(os.IsTimeout(err), "PING does not time out", err)
	succeeds(subscriber.Close())
	value(client.Subscribe(background, "go:news").Receive(background))
	fmt.Printf("go-redis %s: all well\n", redis.Version())
}
