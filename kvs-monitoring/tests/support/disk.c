/* Simulates faults of a disk and of the operating system in a program that preloads this library. The file that the
 * environment variable DISK_FAULT names selects the faults, one on each line. Each call reads the file, so a test can
 * change it at any time:
 *   (empty)      no fault
 *   slow MS      each fsync takes this many milliseconds longer
 *   prepare MS   the same, but only in the thread that prepares segments
 *   fail         each fsync fails with EIO
 *   hang         each fsync blocks until the file changes
 *   stuck        the same, but only in the thread that compacts
 *   create       the thread that compacts can't write the start of a file: EIO
 *   accept PORT  no connection to this port is accepted: EMFILE
 *   clock S      the wall clock is this many seconds ahead, or behind if S is negative
 *   resolve MS   each lookup of a name takes this many milliseconds longer
 *   unresolved   each lookup of a name fails: EAI_AGAIN
 * The library also resolves names such as 10-0-0-1.test, without a DNS server. */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

static void fault(char *text, size_t bytes) {
    const char *path = getenv("DISK_FAULT");
    memset(text, 0, bytes);
    int file = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    if (file < 0) return;
    ssize_t found = read(file, text, bytes - 1);
    if (found < 0) text[0] = 0;
    close(file);
}

static int has(const char *text, const char *word) { return strstr(text, word) != NULL; }

/* The number after a word, or 0 if the word is missing. */
static long number_after(const char *text, const char *word) {
    const char *found = strstr(text, word);
    return found ? atol(found + strlen(word)) : 0;
}

static int is_thread(const char *name) {
    char thread[17] = {0};
    prctl(PR_GET_NAME, thread);
    return strcmp(thread, name) == 0;
}

static int is_manifest(int file) {
    char link[32], path[4096] = {0};
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    return readlink(link, path, sizeof path - 1) > 0 && strcasestr(basename(path), "manifest");
}

/* A fault of the manifest would stop the whole store, not only its compaction. */
static int compacts(int file) { return is_thread("kvs-compact") && !is_manifest(file); }

static void rest_ms(long ms) {
    struct timespec rest = {ms / 1000, ms % 1000 * 1000000};
    while (ms > 0 && nanosleep(&rest, &rest) != 0) {}
}

int fdatasync(int file) {
    static int (*real)(int);
    char text[64];
    if (!real) real = (int (*)(int))dlsym(RTLD_NEXT, "fdatasync");
    fault(text, sizeof text);
    if (has(text, "fail")) {
        errno = EIO;
        return -1;
    }
    rest_ms(number_after(text, "slow "));
    if (is_thread("kvs-segments")) rest_ms(number_after(text, "prepare "));
    while (has(text, "hang") || (has(text, "stuck") && compacts(file))) {
        rest_ms(50);
        fault(text, sizeof text);
    }
    return real(file);
}

/* Programs use this call for directories. */
int fsync(int file) {
    static int (*real)(int);
    char text[64];
    if (!real) real = (int (*)(int))dlsym(RTLD_NEXT, "fsync");
    fault(text, sizeof text);
    rest_ms(number_after(text, "slow "));
    return real(file);
}

/* The engine does not open files through the C library, so a new file is detected by its first write. */
ssize_t pwrite64(int file, const void *bytes, size_t count, off64_t offset) {
    static ssize_t (*real)(int, const void *, size_t, off64_t);
    if (!real) real = (ssize_t (*)(int, const void *, size_t, off64_t))dlsym(RTLD_NEXT, "pwrite64");
    if (offset == 0 && compacts(file)) {
        char text[64];
        fault(text, sizeof text);
        if (has(text, "create")) {
            errno = EIO;
            return -1;
        }
    }
    return real(file, bytes, count, offset);
}

int accept4(int socket, struct sockaddr *address, socklen_t *bytes, int flags) {
    static int (*real)(int, struct sockaddr *, socklen_t *, int);
    char text[64];
    struct sockaddr_in own = {0};
    socklen_t own_bytes = sizeof own;
    if (!real) real = (int (*)(int, struct sockaddr *, socklen_t *, int))dlsym(RTLD_NEXT, "accept4");
    fault(text, sizeof text);
    if (has(text, "accept ") && getsockname(socket, (struct sockaddr *)&own, &own_bytes) == 0 &&
        ntohs(own.sin_port) == number_after(text, "accept ")) {
        errno = EMFILE;
        return -1;
    }
    return real(socket, address, bytes, flags);
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    static int (*real)(clockid_t, struct timespec *);
    if (!real) real = (int (*)(clockid_t, struct timespec *))dlsym(RTLD_NEXT, "clock_gettime");
    if (clock != CLOCK_REALTIME) return real(clock, time);
    char text[64];
    fault(text, sizeof text);
    int result = real(clock, time);
    if (result == 0) time->tv_sec += number_after(text, "clock ");
    return result;
}

int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **found) {
    static __typeof__(getaddrinfo) *real;
    char text[64], address[INET_ADDRSTRLEN] = {0};
    if (!real) real = (__typeof__(real))dlsym(RTLD_NEXT, "getaddrinfo");
    fault(text, sizeof text);
    rest_ms(number_after(text, "resolve "));
    if (has(text, "unresolved")) return EAI_AGAIN;
    size_t bytes = name ? strspn(name, "0123456789-") : 0;
    if (bytes == 0 || bytes >= sizeof address || strcmp(name + bytes, ".test") != 0) {
        return real(name, service, hints, found);
    }
    for (size_t at = 0; at < bytes; at++) address[at] = name[at] == '-' ? '.' : name[at];
    return real(address, service, hints, found);
}
