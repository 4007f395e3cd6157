// The task queue asynq.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hibiken/asynq"
	"github.com/redis/go-redis/v9"
)

func eventually(what string, holds func() bool) {
	for began := time.Now(); !holds(); time.Sleep(20 * time.Millisecond) {
		must(time.Since(began) < time.Minute, "not within a minute", what)
	}
}

// Handlers for tasks that succeed, that fail, and that run until they are canceled. `orders` counts the first kind.
func handlers(orders *atomic.Int32) asynq.Handler {
	mux := asynq.NewServeMux()
	mux.HandleFunc("order", func(_ context.Context, task *asynq.Task) error {
		orders.Add(1)
		_, err := task.ResultWriter().Write(append(task.Payload(), " packed"...))
		return err
	})
	mux.HandleFunc("failing", func(context.Context, *asynq.Task) error { return errors.New("out of stock") })
	mux.HandleFunc("endless", func(running context.Context, _ *asynq.Task) error {
		<-running.Done()
		return running.Err()
	})
	return mux
}

// A worker process that dies during its first task.
func dyingAsynqWorker(client *redis.Client) {
	server := asynq.NewServerFromRedisClient(client, asynq.Config{Concurrency: 1, LogLevel: asynq.ErrorLevel})
	succeeds(server.Run(asynq.HandlerFunc(func(context.Context, *asynq.Task) error {
		os.Exit(0)
		return nil
	})))
}

func checkAsynq(client *redis.Client) {
	tasks, inspector := asynq.NewClientFromRedisClient(client), asynq.NewInspectorFromRedisClient(client)
	enqueue := func(kind, id string, options ...asynq.Option) error {
		_, err := tasks.Enqueue(asynq.NewTask(kind, []byte(id), asynq.TaskID(id), asynq.Retention(time.Hour)), options...)
		return err
	}
	info := func(id string) *asynq.TaskInfo { return value(inspector.GetTaskInfo("default", id)) }
	for number := range 100 {
		succeeds(enqueue("order", fmt.Sprint(number)))
	}
	succeeds(exec.Command(os.Args[0], os.Args[1], os.Args[2], "dying-asynq-worker").Run())
	// Backdating the lease of the dead worker's task saves a minute.
	succeeds(client.ZAddXX(background, "asynq:{default}:lease", redis.Z{Score: 1, Member: "0"}).Err())
	must(errors.Is(enqueue("order", "7"), asynq.ErrTaskIDConflict), "a task with a used id is accepted", "")
	succeeds(enqueue("order", "later", asynq.ProcessIn(time.Second)))
	succeeds(enqueue("failing", "failing", asynq.MaxRetry(2)))
	succeeds(enqueue("endless", "endless", asynq.MaxRetry(0)))

	var orders atomic.Int32
	const pause = 50 * time.Millisecond
	server := asynq.NewServerFromRedisClient(client, asynq.Config{
		Concurrency: 4, LogLevel: asynq.ErrorLevel, TaskCheckInterval: pause, DelayedTaskCheckInterval: pause,
		RetryDelayFunc: func(int, error, *asynq.Task) time.Duration { return 0 },
	})
	succeeds(server.Start(handlers(&orders)))
	// The cancellation is a message, which reaches only a task that runs.
	eventually("the endless task is canceled", func() bool {
		succeeds(inspector.CancelProcessing("endless"))
		return info("endless").State == asynq.TaskStateArchived
	})
	eventually("all tasks end", func() bool {
		queue := value(inspector.GetQueueInfo("default"))
		return queue.Completed == 101 && queue.Archived == 2
	})
	must(info("0").LastErr == asynq.ErrLeaseExpired.Error(), "the dead worker's task", info("0"))
	isOurs := func(server *asynq.ServerInfo) bool { return server.PID == os.Getpid() }
	must(slices.ContainsFunc(value(inspector.Servers()), isOurs), "the server does not report itself", "")
	server.Shutdown()
	must(orders.Load() == 101 && string(info("later").Result) == "later packed", "orders", orders.Load())
	must(info("failing").Retried == 2 && info("failing").LastErr == "out of stock", "the failing task", info("failing"))
	must(value(inspector.DeleteAllCompletedTasks("default")) == 101, "DeleteAllCompletedTasks", "")
	must(value(inspector.DeleteAllArchivedTasks("default")) == 2, "DeleteAllArchivedTasks", "")
	succeeds(enqueue("order", "unwanted"))
	succeeds(inspector.DeleteQueue("default", true))
	left := value(client.Keys(background, "asynq:{default}:t:*").Result())
	must(len(left) == 0, "DeleteQueue leaves tasks", left)
}
