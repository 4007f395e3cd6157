/* A FUSE file system with one file, `disk`, whose bytes are in memory. Each read of it takes a millisecond, and many
 * reads can wait at the same time, as on a network volume. slow_disk.rs puts a loop device on the file. */
#define FUSE_USE_VERSION 312
#include <errno.h>
#include <fuse.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define DISK_BYTES (4L << 30)
static char *bytes;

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

static int read_slowly(const char *path, char *buffer, size_t size, off_t offset, struct fuse_file_info *file) {
    (void)path, (void)file;
    if (offset + (off_t)size > DISK_BYTES) return -EINVAL;
    usleep(1000);
    memcpy(buffer, bytes + offset, size);
    return (int)size;
}

static int write_at_once(const char *path, const char *buffer, size_t size, off_t offset, struct fuse_file_info *file) {
    (void)path, (void)file;
    if (offset + (off_t)size > DISK_BYTES) return -ENOSPC;
    memcpy(bytes + offset, buffer, size);
    return (int)size;
}

int main(int count, char **arguments) {
    const struct fuse_operations operations = {
        .init = start, .getattr = describe, .read = read_slowly, .write = write_at_once};
    bytes = calloc(DISK_BYTES, 1);
    return bytes ? fuse_main(count, arguments, &operations, NULL) : 1;
}
