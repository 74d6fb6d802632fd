/*
 * Makes disk operations fail on demand, as a library for LD_PRELOAD.
 *
 * QUORATE_FAULTS names a file with lines of the form `CALLS ERRNO PART`. Calls of the class CALLS on
 * files whose path contains PART then fail with ERRNO. The classes are `write`, `sync`, `remove`,
 * `link` and `open` (to create or write a file); with `short`, a write stores half of its bytes and then fails.
 * With the class `slow`, a sync waits for ERRNO milliseconds, or until the line is removed.
 * The file is read at every call, so a test can change the faults at any time. Without the file there
 * are no faults.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/types.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

/* Returns the error for a class of calls on a path, or 0. Uses only direct system calls, because the
 * library functions are replaced. */
static int fault(const char *class, const char *path) {
    const char *file = getenv("QUORATE_FAULTS");
    if (!file || !path) return 0;
    long fd = syscall(SYS_openat, AT_FDCWD, file, O_RDONLY);
    if (fd < 0) return 0;
    char text[1024];
    long len = syscall(SYS_read, fd, text, sizeof text - 1);
    syscall(SYS_close, fd);
    if (len <= 0) return 0;
    text[len] = 0;
    char *rest = text, *line;
    while ((line = strsep(&rest, "\n"))) {
        char calls[16], part[256];
        int code;
        if (sscanf(line, "%15s %d %255s", calls, &code, part) != 3) continue;
        if (!strcmp(calls, class) && strstr(path, part)) return code;
    }
    return 0;
}

static const char *path_of(int fd, char *room, size_t len) {
    char link[64];
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    ssize_t n = readlink(link, room, len - 1);
    if (n < 0) return 0;
    room[n] = 0;
    return room;
}

#define REAL(name) __typeof__(name) *real = (__typeof__(name) *)dlsym(RTLD_NEXT, #name)
#define FAIL(class, path)                     \
    do {                                      \
        int code = fault(class, path);        \
        if (code) { errno = code; return -1; } \
    } while (0)

static void delay(const char *path) {
    const struct timespec step = {0, 50 * 1000 * 1000};
    for (int waited = 0; waited < fault("slow", path); waited += 50) nanosleep(&step, 0);
}

int fsync(int fd) {
    char room[4096];
    REAL(fsync);
    delay(path_of(fd, room, sizeof room));
    FAIL("sync", path_of(fd, room, sizeof room));
    return real(fd);
}

int fdatasync(int fd) {
    char room[4096];
    REAL(fdatasync);
    delay(path_of(fd, room, sizeof room));
    FAIL("sync", path_of(fd, room, sizeof room));
    return real(fd);
}

/* For the class `short`: writes half of the bytes, and none at the next attempt. */
static ssize_t torn(int fd, const char *path, const void *bytes, size_t len) {
    static __thread int halved;
    int code = fault("short", path);
    if (!code) return -2;
    if (len < 2 || halved) { errno = code; return -1; }
    halved = 1;
    return syscall(SYS_write, fd, bytes, len / 2);
}

ssize_t write(int fd, const void *bytes, size_t len) {
    char room[4096];
    const char *path = fd > 2 ? path_of(fd, room, sizeof room) : 0;
    REAL(write);
    FAIL("write", path);
    ssize_t half = torn(fd, path, bytes, len);
    return half == -2 ? real(fd, bytes, len) : half;
}

ssize_t writev(int fd, const struct iovec *parts, int count) {
    char room[4096];
    const char *path = path_of(fd, room, sizeof room);
    REAL(writev);
    FAIL("write", path);
    if (count < 1) return real(fd, parts, count);
    ssize_t half = torn(fd, path, parts[0].iov_base, parts[0].iov_len);
    return half == -2 ? real(fd, parts, count) : half;
}

ssize_t pwrite64(int fd, const void *bytes, size_t len, off64_t at) {
    char room[4096];
    REAL(pwrite64);
    FAIL("write", path_of(fd, room, sizeof room));
    return real(fd, bytes, len, at);
}

int unlink(const char *path) {
    REAL(unlink);
    FAIL("remove", path);
    return real(path);
}

#define OPEN(name)                                          \
    int name(const char *path, int flags, ...) {            \
        REAL(name);                                         \
        va_list more;                                       \
        va_start(more, flags);                              \
        mode_t mode = va_arg(more, mode_t);                 \
        va_end(more);                                       \
        if (flags & (O_CREAT | O_WRONLY | O_RDWR)) FAIL("open", path); \
        return real(path, flags, mode);                     \
    }

OPEN(open)
OPEN(open64)

int linkat(int from_dir, const char *from, int to_dir, const char *to, int flags) {
    REAL(linkat);
    FAIL("link", to);
    return real(from_dir, from, to_dir, to, flags);
}
