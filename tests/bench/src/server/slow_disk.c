/* A FUSE file system with one file, `disk`, whose bytes are in memory. Each read of it takes a millisecond, and many
 * requests can wait at the same time, as on a network volume. slow_disk.sh puts a loop device on the file.
 *
 * If SLOW_WRITES is set, each write takes a millisecond too, and reads and writes share the limits of a small volume
 * in a cloud. */
#define FUSE_USE_VERSION 312
#include <errno.h>
#include <fuse.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <time.h>

#define DISK_BYTES (4L << 30)
#define SECOND_NS 1000000000L
#define DELAY_NS 1000000L
#define REQUESTS_PER_SECOND 3000
#define BYTES_PER_SECOND 125000000L
/* After a pause, a limit lets through at once what it allows in this time. */
#define BURST_NS 10000000L

static char *bytes;
static int has_slow_writes;
/* Guards the times until which each limit is used up. */
static pthread_mutex_t limits = PTHREAD_MUTEX_INITIALIZER;
static long requests_used_until_ns, bytes_used_until_ns;

static long now_ns(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * SECOND_NS + now.tv_nsec;
}

static void sleep_until(long due_ns) {
    const struct timespec due = {due_ns / SECOND_NS, due_ns % SECOND_NS};
    clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &due, NULL);
}

static long later(long one_ns, long other_ns) { return one_ns > other_ns ? one_ns : other_ns; }

/* Charges a request to both limits, and returns the time when they let it begin. */
static long admit(long size) {
    const long arrived_ns = now_ns();
    pthread_mutex_lock(&limits);
    requests_used_until_ns = later(requests_used_until_ns, arrived_ns - BURST_NS) + SECOND_NS / REQUESTS_PER_SECOND;
    bytes_used_until_ns = later(bytes_used_until_ns, arrived_ns - BURST_NS) + size * SECOND_NS / BYTES_PER_SECOND;
    const long admitted_ns = later(arrived_ns, later(requests_used_until_ns, bytes_used_until_ns));
    pthread_mutex_unlock(&limits);
    return admitted_ns;
}

static void *start(struct fuse_conn_info *connection, struct fuse_config *config) {
    connection->max_background = connection->congestion_threshold = 1024;
    config->attr_timeout = config->entry_timeout = 3600;
    return NULL;
}

static int describe(const char *path, struct stat *about, struct fuse_file_info *file) {
    (void)file;
    if (strcmp(path, "/") == 0) {
        *about = (struct stat){.st_mode = S_IFDIR | 0700, .st_nlink = 2};
    } else if (strcmp(path, "/disk") == 0) {
        *about = (struct stat){.st_mode = S_IFREG | 0600, .st_nlink = 1, .st_size = DISK_BYTES};
    } else {
        return -ENOENT;
    }
    return 0;
}

static int read_disk(const char *path, char *buffer, size_t size, off_t offset, struct fuse_file_info *file) {
    (void)path, (void)file;
    if (offset + (off_t)size > DISK_BYTES) return -EINVAL;
    sleep_until((has_slow_writes ? admit((long)size) : now_ns()) + DELAY_NS);
    memcpy(buffer, bytes + offset, size);
    return (int)size;
}

static int write_disk(const char *path, const char *buffer, size_t size, off_t offset, struct fuse_file_info *file) {
    (void)path, (void)file;
    if (offset + (off_t)size > DISK_BYTES) return -ENOSPC;
    const long due_ns = has_slow_writes ? admit((long)size) + DELAY_NS : 0;
    memcpy(bytes + offset, buffer, size);
    if (has_slow_writes) sleep_until(due_ns);
    return (int)size;
}

int main(int count, char **arguments) {
    const struct fuse_operations operations = {.init = start, .getattr = describe, .read = read_disk, .write = write_disk};
    has_slow_writes = getenv("SLOW_WRITES") != NULL;
    /* By default, a sleep may last 50 us longer. */
    prctl(PR_SET_TIMERSLACK, 1);
    bytes = calloc(DISK_BYTES, 1);
    return bytes ? fuse_main(count, arguments, &operations, NULL) : 1;
}
