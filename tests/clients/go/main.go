// go-redis, or one of the libraries that build on it, against kvs-server: check HOST:PORT [PASSWORD [LIBRARY]].
// Exits with an error if a check fails.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/redis/go-redis/v9"
)

var background = context.Background()

// Exits with an error if a check fails.
func must(good bool, what string, found any) {
	if !good {
		fmt.Fprintf(os.Stderr, "%s: %v\n", what, found)
		os.Exit(1)
	}
}

// The result of a command that must succeed.
func value[T any](found T, err error) T {
	must(err == nil, "an error", err)
	return found
}

func refused(err error, words string) {
	must(err != nil && strings.Contains(err.Error(), words), "no error with "+words, err)
}

func all() string {
	bytes := make([]byte, 256)
	for place := range bytes {
		bytes[place] = byte(place)
	}
	return string(bytes)
}

func commands(client *redis.Client) {
	must(value(client.FlushDB(background).Result()) == "OK", "FLUSHDB", "")
	must(value(client.Ping(background).Result()) == "PONG", "PING", "")
	must(value(client.Echo(background, "a\r\n").Result()) == "a\r\n", "ECHO", "")
	must(errors.Is(client.Get(background, "nobody").Err(), redis.Nil), "GET of nobody", "")
	must(value(client.Set(background, all(), all(), 0).Result()) == "OK", "SET", "")
	must(value(client.Get(background, all()).Result()) == all(), "GET of all bytes", "")
	must(value(client.StrLen(background, all()).Result()) == 256, "STRLEN", "")
	must(value(client.SetNX(background, "k", "1", 0).Result()), "SET NX", "")
	must(!value(client.SetNX(background, "k", "2", 0).Result()), "SET NX again", "")
	must(value(client.SetXX(background, "k", "3", 0).Result()), "SET XX", "")
	must(value(client.SetArgs(background, "k", "4", redis.SetArgs{Get: true}).Result()) == "3", "SET GET", "")
	must(value(client.GetDel(background, "k").Result()) == "4", "GETDEL", "")
	must(errors.Is(client.GetDel(background, "k").Err(), redis.Nil), "GETDEL again", "")
	must(value(client.MSet(background, "a", "1", "b", "2").Result()) == "OK", "MSET", "")
	values := value(client.MGet(background, "a", "nobody", "b").Result())
	must(slices.Equal(values, []any{"1", nil, "2"}), "MGET", values)
	must(value(client.Exists(background, "a", "b", "nobody").Result()) == 2, "EXISTS", "")
	must(value(client.Del(background, "a", "b", "nobody").Result()) == 2, "DEL", "")
	must(value(client.DBSize(background).Result()) == 1, "DBSIZE", "")
	refused(client.Set(background, "larger", strings.Repeat("x", 5_242_881), 0).Err(), "larger than the limit")
	refused(client.Do(background, "swapdb", 0, 1).Err(), "unknown command 'swapdb'")
	refused(client.Do(background, "get").Err(), "wrong number of arguments")
	must(strings.Contains(value(client.Info(background, "server").Result()), "engine:kvs"), "INFO", "")
	must(value(client.ConfigGet(background, "appendonly").Result())["appendonly"] == "yes", "CONFIG GET", "")
	must(value(client.ClientID(background).Result()) > 0, "CLIENT ID", "")
	table := value(client.Command(background).Result())
	must(table["get"] != nil && table["get"].ReadOnly, "COMMAND", table)
}

func pipelines(client *redis.Client) {
	answers := value(client.Pipelined(background, func(pipe redis.Pipeliner) error {
		for number := range 1000 {
			pipe.Set(background, "n", number, 0)
			pipe.Get(background, "n")
		}
		return nil
	}))
	for place, answer := range answers {
		if get, ok := answer.(*redis.StringCmd); ok {
			must(get.Val() == fmt.Sprint(place/2), "a GET in a pipeline", get)
		}
	}
	answers = value(client.TxPipelined(background, func(pipe redis.Pipeliner) error {
		pipe.Set(background, "n", 1, 0)
		return pipe.Incr(background, "n").Err()
	}))
	must(answers[1].(*redis.IntCmd).Val() == 2, "INCR in a transaction", answers)
}

func scans(client *redis.Client) {
	for number := range 1000 {
		must(client.Set(background, fmt.Sprintf("user:%d", number), "v", 0).Err() == nil, "SET", number)
	}
	seen := map[string]bool{}
	keys := client.Scan(background, 0, "user:*", 70).Iterator()
	for keys.Next(background) {
		must(!seen[keys.Val()], "a key came twice", keys.Val())
		seen[keys.Val()] = true
	}
	must(keys.Err() == nil && len(seen) == 1000, "SCAN", len(seen))
}

// Many goroutines share a connection pool and race to set a missing key. Exactly one must succeed.
func winners(client *redis.Client) {
	var wins atomic.Int32
	var workers sync.WaitGroup
	for number := range 16 {
		workers.Go(func() {
			for round := range 50 {
				key := fmt.Sprintf("%d/%d", number, round)
				must(client.Set(background, key, number, 0).Err() == nil, "SET", key)
				must(value(client.Get(background, key).Int()) == number, "GET", key)
			}
			if value(client.SetNX(background, "lock", fmt.Sprint(number), 0).Result()) {
				wins.Add(1)
			}
		})
	}
	workers.Wait()
	must(wins.Load() == 1, "winners of one key", wins.Load())
}

func main() {
	password := ""
	if len(os.Args) > 2 {
		password = os.Args[2]
	}
	parts, name := []func(*redis.Client){commands, pipelines, scans, winners}, "go-redis "+redis.Version()
	if len(os.Args) > 3 {
		name = os.Args[3]
		if name == "timeouts" {
			checkTimeouts(os.Args[1], password)
			return
		}
		if name == "cluster" {
			checkCluster(os.Args[1], password)
			return
		}
		must(libraries[name] != nil, "unknown library", name)
		parts = []func(*redis.Client){libraries[name]}
	}
	// go-redis uses RESP3 by default. The server supports both versions.
	for _, protocol := range []int{3, 2} {
		client := redis.NewClient(&redis.Options{Addr: os.Args[1], Password: password, Protocol: protocol})
		for _, part := range parts {
			part(client)
		}
		must(client.FlushDB(background).Err() == nil && client.Close() == nil, "the end", protocol)
	}
	fmt.Printf("%s: all well\n", name)
}
