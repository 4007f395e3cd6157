// A library for LD_PRELOAD that makes the monotonic clock advance in whole seconds. tests/bin/instructions uses it.
//
// The server ends a batch of requests after some milliseconds. Under callgrind, that limit would cut most batches, at
// places that depend on the load of the machine. With this clock, almost no batch takes any time.
//
// Invariant: the time is rounded up. The kernel compares deadlines with the real clock, so an earlier time would turn
// each wait into a busy loop.
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

// The server then counts on from this time in steps of exactly one second, which leave a busy collection busy.
static const time_t TIME_OF_DAY = 1800000000;

int clock_gettime(clockid_t clock, struct timespec *time) {
    int result = syscall(SYS_clock_gettime, clock, time);
    if (result == 0 && clock == CLOCK_MONOTONIC) {
        time->tv_sec += 1;
        time->tv_nsec = 0;
    }
    if (result == 0 && clock == CLOCK_REALTIME) {
        *time = (struct timespec){.tv_sec = TIME_OF_DAY};
    }
    return result;
}
