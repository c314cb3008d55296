/* A library for LD_PRELOAD that limits the writes of a process to its files.
 *
 * DISK_RATE: the bytes per second of all threads together.
 * DISK_SYNC_MS: the time that each sync takes besides. */
#define _GNU_SOURCE
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

/* When the disk has written all earlier bytes, in nanoseconds. */
static _Atomic long idle_at;

static void wait_for_disk(int file, size_t size) {
  struct stat status;
  if (file == STDERR_FILENO || size == 0 || fstat(file, &status) != 0 || !S_ISREG(status.st_mode)) return;
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  long start = now.tv_sec * 1000000000L + now.tv_nsec, takes = size * 1000000000L / atol(getenv("DISK_RATE"));
  long before = idle_at, end;
  /* A disk that was idle for less than 10 ms has been writing from its cache. */
  do end = (before > start - 10000000 ? before : start - 10000000) + takes;
  while (!atomic_compare_exchange_weak(&idle_at, &before, end));
  if (end > start) usleep((end - start) / 1000);
}

ssize_t write(int file, const void *bytes, size_t size) {
  wait_for_disk(file, size);
  return syscall(SYS_write, file, bytes, size);
}

ssize_t pwrite64(int file, const void *bytes, size_t size, off64_t at) {
  wait_for_disk(file, size);
  return syscall(SYS_pwrite64, file, bytes, size, at);
}

static int slow_sync(long call, int file) {
  usleep(atol(getenv("DISK_SYNC_MS")) * 1000);
  return syscall(call, file);
}

int fsync(int file) { return slow_sync(SYS_fsync, file); }

int fdatasync(int file) { return slow_sync(SYS_fdatasync, file); }
