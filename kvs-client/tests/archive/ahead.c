// Preloaded into a server: its wall clock is an hour ahead while the working directory has a file named `ahead`.
#define _GNU_SOURCE
#include <fcntl.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t id, struct timespec *now) {
    if (syscall(SYS_clock_gettime, id, now) != 0) return -1;
    now->tv_sec += id == CLOCK_REALTIME && !faccessat(AT_FDCWD, "ahead", F_OK, 0) ? 60 * 60 : 0;
    return 0;
}
