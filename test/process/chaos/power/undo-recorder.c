/*
 * An LD_PRELOAD library that records an undo log of a broker's file changes. After SIGKILL, undo-log.ts
 * reverts the unsynced changes to simulate a power loss.
 *
 * UNDO_ROOT: only files under this directory are tracked.
 * UNDO_DIRECTORY: holds `log` and a hard link `file-INODE` to each file. Must be on the same file system.
 * UNDO_CARELESS_FOR: syncs are ignored for paths that contain this text. The harness must detect this fault.
 *
 * Each log record is a header followed by `dataBytes` bytes.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

struct header {
  uint32_t kind, dataBytes;
  /* The location of the change, the bytes written (0 for a truncation), and the previous file size. */
  uint64_t inode, stamp, position, count, fileBytes;
};

#define FDS_MAX 65536
static char isTracked[FDS_MAX];
static const char *root, *directory;
static const char *careless_for;
static int log_fd = -1;
/* Held during each change, so that any sync that starts later covers the change. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

#define REAL(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))

static uint64_t now(void) {
  struct timespec t;
  clock_gettime(CLOCK_MONOTONIC, &t);
  return (uint64_t)t.tv_sec * 1000000000u + t.tv_nsec;
}

static void record(char kind, uint64_t inode, uint64_t stamp, uint64_t position, uint64_t count, uint64_t fileBytes, const void *data, uint32_t dataBytes) {
  struct header h = {kind, dataBytes, inode, stamp, position, count, fileBytes};
  struct iovec parts[2] = {{&h, sizeof h}, {(void *)data, dataBytes}};
  if (REAL(writev)(log_fd, parts, 2) != (ssize_t)(sizeof h + dataBytes)) abort();
}

__attribute__((constructor)) static void begin(void) {
  root = getenv("UNDO_ROOT");
  directory = getenv("UNDO_DIRECTORY");
  if (!root || !directory) return;
  careless_for = getenv("UNDO_CARELESS_FOR");
  char path[4096];
  snprintf(path, sizeof path, "%s/log", directory);
  log_fd = REAL(open)(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);
}

static int counts(const char *path) { return log_fd >= 0 && path && strncmp(path, root, strlen(root)) == 0; }
static int tracked(int fd) { return log_fd >= 0 && fd >= 0 && fd < FDS_MAX && isTracked[fd]; }

static void keep(const char *path, const char *name, uint64_t number) {
  char link_path[4096];
  snprintf(link_path, sizeof link_path, "%s/%s-%llu", directory, name, (unsigned long long)number);
  if (link(path, link_path) != 0 && errno != EEXIST) abort();
}

int close(int fd) {
  if (fd >= 0 && fd < FDS_MAX) isTracked[fd] = 0;
  return REAL(close)(fd);
}

static int recorded_open(int (*real)(const char *, int, ...), const char *path, int flags, mode_t mode) {
  if (!counts(path) || (flags & O_ACCMODE) == O_RDONLY) {
    int fd = real(path, flags, mode);
    if (fd >= 0 && fd < FDS_MAX) isTracked[fd] = 0;
    return fd;
  }
  pthread_mutex_lock(&lock);
  int isNew = access(path, F_OK) != 0;
  int fd = real(path, flags, mode);
  int error = errno;
  if (fd >= 0 && fd < FDS_MAX) {
    struct stat s;
    fstat(fd, &s);
    isTracked[fd] = S_ISREG(s.st_mode);
    if (isTracked[fd]) keep(path, "file", s.st_ino);
    if (isNew) record('C', s.st_ino, now(), 0, 0, 0, path, strlen(path));
  }
  pthread_mutex_unlock(&lock);
  errno = error;
  return fd;
}

int open(const char *path, int flags, ...) {
  va_list rest;
  va_start(rest, flags);
  mode_t mode = flags & O_CREAT ? va_arg(rest, mode_t) : 0;
  va_end(rest);
  return recorded_open(REAL(open), path, flags, mode);
}

int open64(const char *path, int flags, ...) {
  va_list rest;
  va_start(rest, flags);
  mode_t mode = flags & O_CREAT ? va_arg(rest, mode_t) : 0;
  va_end(rest);
  return recorded_open(REAL(open64), path, flags, mode);
}

/* Saves the existing bytes in [position, position + count) to the undo log. */
static void keep_range(char kind, int fd, uint64_t position, uint64_t count) {
  struct stat s;
  fstat(fd, &s);
  if (!S_ISREG(s.st_mode)) {
    /* The file was closed by a raw system call, and a socket has reused its descriptor. */
    isTracked[fd] = 0;
    return;
  }
  uint64_t end = position + count < (uint64_t)s.st_size ? position + count : (uint64_t)s.st_size;
  uint64_t held = position < end ? end - position : 0;
  char *old = malloc(held + 1);
  int reader = -1;
  char path[64];
  snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
  if (held > 0 && ((reader = REAL(open)(path, O_RDONLY | O_CLOEXEC)) < 0 || pread(reader, old, held, position) != (ssize_t)held)) abort();
  if (reader >= 0) REAL(close)(reader);
  record(kind, s.st_ino, now(), position, count, s.st_size, old, held);
  free(old);
}

#define CHANGE(type, call, kind, position, count)      \
  if (!tracked(fd)) return call;                       \
  pthread_mutex_lock(&lock);                           \
  keep_range(kind, fd, position, count);               \
  type result = call;                                  \
  int error = errno;                                   \
  pthread_mutex_unlock(&lock);                         \
  errno = error;                                       \
  return result

static size_t total(const struct iovec *parts, int count) {
  size_t bytes = 0;
  for (int index = 0; index < count; index++) bytes += parts[index].iov_len;
  return bytes;
}

static off_t file_position(int fd) { return lseek(fd, 0, SEEK_CUR); }

ssize_t write(int fd, const void *data, size_t count) { CHANGE(ssize_t, REAL(write)(fd, data, count), 'W', file_position(fd), count); }
ssize_t writev(int fd, const struct iovec *parts, int count) {
  CHANGE(ssize_t, REAL(writev)(fd, parts, count), 'W', file_position(fd), total(parts, count));
}
ssize_t pwrite(int fd, const void *data, size_t count, off_t at) { CHANGE(ssize_t, REAL(pwrite)(fd, data, count, at), 'W', at, count); }
ssize_t pwrite64(int fd, const void *data, size_t count, off64_t at) {
  CHANGE(ssize_t, REAL(pwrite64)(fd, data, count, at), 'W', at, count);
}
ssize_t pwritev(int fd, const struct iovec *parts, int count, off_t at) {
  CHANGE(ssize_t, REAL(pwritev)(fd, parts, count, at), 'W', at, total(parts, count));
}
ssize_t pwritev64(int fd, const struct iovec *parts, int count, off64_t at) {
  CHANGE(ssize_t, REAL(pwritev64)(fd, parts, count, at), 'W', at, total(parts, count));
}
int ftruncate(int fd, off_t length) { CHANGE(int, REAL(ftruncate)(fd, length), 'T', length, UINT32_MAX); }
int ftruncate64(int fd, off64_t length) { CHANGE(int, REAL(ftruncate64)(fd, length), 'T', length, UINT32_MAX); }

static int recorded_sync(int (*real)(int), int fd) {
  if (log_fd < 0) return real(fd);
  struct stat s;
  if (fstat(fd, &s) != 0) return real(fd);
  char link_path[64], path[4096];
  snprintf(link_path, sizeof link_path, "/proc/self/fd/%d", fd);
  ssize_t length = readlink(link_path, path, sizeof path - 1);
  path[length > 0 ? length : 0] = 0;
  if (!counts(path)) return real(fd);
  if (careless_for && strstr(path, careless_for)) return 0;
  pthread_mutex_lock(&lock);
  uint64_t stamp = now();
  pthread_mutex_unlock(&lock);
  int result = real(fd);
  if (result != 0) return result;
  pthread_mutex_lock(&lock);
  record(S_ISDIR(s.st_mode) ? 'D' : 'S', s.st_ino, stamp, 0, 0, 0, path, strlen(path));
  pthread_mutex_unlock(&lock);
  return 0;
}

int fsync(int fd) { return recorded_sync(REAL(fsync), fd); }
int fdatasync(int fd) { return recorded_sync(REAL(fdatasync), fd); }

/*
 * Logs the paths of a directory change, separated by a NUL byte. A file that loses its name is preserved
 * under the stamp of the change.
 */
static void name_change(char kind, const char *from, const char *to, const char *lost) {
  char names[8192];
  uint64_t stamp = now();
  struct stat s;
  int isLost = lost && stat(lost, &s) == 0 && S_ISREG(s.st_mode);
  if (isLost) keep(lost, "lost", stamp);
  int bytes = snprintf(names, sizeof names, "%s%c%s", from, 0, to ? to : "");
  record(kind, 0, stamp, 0, 0, isLost, names, bytes);
}

#define RENAMING(call, kind, from, to, lost)  \
  pthread_mutex_lock(&lock);                  \
  name_change(kind, from, to, lost);          \
  int result = call;                          \
  int error = errno;                          \
  if (result != 0) record('!', 0, now(), 0, 0, 0, "", 0); \
  pthread_mutex_unlock(&lock);                \
  errno = error;                              \
  return result

int rename(const char *from, const char *to) {
  if (!counts(from)) return REAL(rename)(from, to);
  RENAMING(REAL(rename)(from, to), 'R', from, to, to);
}
int unlink(const char *path) {
  if (!counts(path)) return REAL(unlink)(path);
  RENAMING(REAL(unlink)(path), 'U', path, NULL, path);
}
int mkdir(const char *path, mode_t mode) {
  if (!counts(path)) return REAL(mkdir)(path, mode);
  RENAMING(REAL(mkdir)(path, mode), 'M', path, NULL, NULL);
}
int rmdir(const char *path) {
  if (!counts(path)) return REAL(rmdir)(path);
  RENAMING(REAL(rmdir)(path), 'X', path, NULL, NULL);
}
