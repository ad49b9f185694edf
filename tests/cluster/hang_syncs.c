// Preloaded into a node. While the file named by HANG_SYNCS exists, syncs of paths that contain its text do not return.
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static int hangs(int descriptor) {
    char part[256] = {0}, link[64], path[4096] = {0};
    int file = open(getenv("HANG_SYNCS"), O_RDONLY);
    if (file < 0) return 0;
    ssize_t length = read(file, part, sizeof part - 1);
    close(file);
    snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
    return length > 0 && readlink(link, path, sizeof path - 1) > 0 && strstr(path, part);
}

static int sync_later(long call, int descriptor) {
    while (hangs(descriptor)) usleep(10000);
    return (int)syscall(call, descriptor);
}

int fsync(int descriptor) { return sync_later(SYS_fsync, descriptor); }
int fdatasync(int descriptor) { return sync_later(SYS_fdatasync, descriptor); }
