package main

import (
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"
)

// rueidis caches values by default. Each change by another client must reach that cache.
func checkRueidis(writer *redis.Client) {
	options := writer.Options()
	reader := value(rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{options.Addr}, Password: options.Password}))
	defer reader.Close()
	// Waits until the cache itself has this value.
	await := func(wanted string) {
		for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(10 * time.Millisecond) {
			reply := reader.DoCache(background, reader.B().Get().Key("price").Cache(), time.Hour)
			found, err := reply.ToString()
			must(err == nil || rueidis.IsRedisNil(err), "a cached GET", err)
			if found == wanted && reply.IsCacheHit() {
				return
			}
			must(time.Now().Before(deadline), "the cache lacks "+wanted, found)
		}
	}
	for _, price := range []string{"1", "2"} {
		succeeds(writer.Set(background, "price", price, 0).Err())
		await(price)
	}
	succeeds(writer.FlushDB(background).Err())
	await("")
}
