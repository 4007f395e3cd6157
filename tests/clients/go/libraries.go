// Locks and rate limits of libraries that send their own scripts.
package main

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/bsm/redislock"
	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
	"github.com/ulule/limiter/v3"
	limiterstore "github.com/ulule/limiter/v3/drivers/store/redis"
)

var libraries = map[string]func(*redis.Client){
	"redislock": checkRedislock, "redsync": checkRedsync, "limiter": checkLimiter, "asynq": checkAsynq,
	"dying-asynq-worker": dyingAsynqWorker, "rueidis": checkRueidis,
}

func succeeds(err error) {
	must(err == nil, "an error", err)
}

// Four workers take seats one by one. Without the lock, two of them would read the same number.
func book(client *redis.Client, lock func() (unlock func())) {
	succeeds(client.Set(background, "seats", 60, 0).Err())
	var workers sync.WaitGroup
	for range 4 {
		workers.Go(func() {
			for range 15 {
				unlock := lock()
				succeeds(client.Set(background, "seats", value(client.Get(background, "seats").Int())-1, 0).Err())
				unlock()
			}
		})
	}
	workers.Wait()
	left := value(client.GetDel(background, "seats").Int())
	must(left == 0, "two workers held the lock at the same time; seats left", left)
}

func checkRedislock(client *redis.Client) {
	locks := redislock.New(client)
	patient := &redislock.Options{RetryStrategy: redislock.LinearBackoff(2 * time.Millisecond), Metadata: "worker"}
	book(client, func() func() {
		lock := value(locks.Obtain(background, "hall", time.Minute, patient))
		return func() { succeeds(lock.Release(background)) }
	})

	// The next worker gets a lock when it expires, and the first one can no longer release it.
	first := value(locks.Obtain(background, "job", 200*time.Millisecond, nil))
	second := value(locks.Obtain(background, "job", time.Minute, patient))
	must(errors.Is(first.Release(background), redislock.ErrLockNotHeld), "release of another worker's lock", "")
	succeeds(second.Refresh(background, time.Hour, nil))
	must(value(second.TTL(background)) > time.Minute, "Refresh did not change the timeout", "")
	_, err := locks.ObtainMulti(background, []string{"free", "job"}, time.Minute, nil)
	must(errors.Is(err, redislock.ErrNotObtained), "one of two keys is locked", err)
	succeeds(second.Release(background))
	succeeds(value(locks.ObtainMulti(background, []string{"free", "job"}, time.Minute, nil)).Release(background))
	must(value(client.Exists(background, "free", "job").Result()) == 0, "Release leaves a key", "")
}

func checkRedsync(client *redis.Client) {
	locks := redsync.New(goredis.NewPool(client))
	book(client, func() func() {
		mutex := locks.NewMutex("hall", redsync.WithExpiry(10*time.Minute), redsync.WithTries(30_000), redsync.WithRetryDelay(2*time.Millisecond))
		succeeds(mutex.Lock())
		return func() { must(value(mutex.Unlock()), "Unlock", "") }
	})

	mutex := locks.NewMutex("job", redsync.WithExpiry(10*time.Minute), redsync.WithSetNXOnExtend())
	succeeds(mutex.Lock())
	must(locks.NewMutex("job").TryLock() != nil, "two workers hold the lock", "")
	succeeds(client.Del(background, "job").Err())
	must(value(mutex.Extend()) && value(client.Get(background, "job").Result()) == mutex.Value(), "Extend of a lost lock", "")
	succeeds(client.Set(background, "job", "another worker", 0).Err())
	released, _ := mutex.Unlock()
	must(!released && value(client.GetDel(background, "job").Result()) == "another worker", "Unlock of another worker's lock", "")
}

func checkLimiter(client *redis.Client) {
	store := value(limiterstore.NewStore(client))
	hourly := limiter.New(store, limiter.Rate{Period: time.Hour, Limit: 10})
	var allowed atomic.Int32
	var requests sync.WaitGroup
	for range 30 {
		requests.Go(func() {
			if !value(hourly.Get(background, "alice")).Reached {
				allowed.Add(1)
			}
		})
	}
	requests.Wait()
	must(allowed.Load() == 10, "allowed requests", allowed.Load())
	must(value(hourly.Peek(background, "bob")).Remaining == 10, "two users share a limit", "")
	// The library loads its scripts again after NOSCRIPT.
	succeeds(client.ScriptFlush(background).Err())
	must(value(hourly.Peek(background, "alice")).Reached, "Peek", "")
	value(hourly.Reset(background, "alice"))
	must(value(hourly.Increment(background, "alice", 4)).Remaining == 6, "Increment after Reset", "")

	brief, began := limiter.New(store, limiter.Rate{Period: 300 * time.Millisecond, Limit: 1}), time.Now()
	value(brief.Get(background, "carol"))
	for value(brief.Get(background, "carol")).Reached {
		must(time.Since(began) < time.Minute, "the window does not end", "")
		time.Sleep(10 * time.Millisecond)
	}
	must(time.Since(began) > 290*time.Millisecond, "the window ended early", time.Since(began))
}
