/* A library for LD_PRELOAD that gives a server a late clock or a slow disk.
 *
 * LATE_SECONDS: the wall clock is late by so many seconds.
 * SLOW_WHILE:   each sync takes 0.8 s while the file with this path exists.
 * STALL_WHILE:  no sync of the log ends while the file with this path exists. */
#define _GNU_SOURCE
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *now) {
  const char *late = getenv("LATE_SECONDS");
  int result = syscall(SYS_clock_gettime, clock, now);
  if (result == 0 && late && clock == CLOCK_REALTIME) now->tv_sec -= atol(late);
  return result;
}

static int is_snapshot(int file) {
  char link[64], path[4096] = {0};
  snprintf(link, sizeof link, "/proc/self/fd/%d", file);
  return readlink(link, path, sizeof path - 1) > 0 && strstr(path, "snapshot");
}

int fdatasync(int file) {
  const char *stall = getenv("STALL_WHILE");
  while (stall && access(stall, F_OK) == 0 && !is_snapshot(file)) usleep(10000);
  const char *flag = getenv("SLOW_WHILE");
  if (flag && access(flag, F_OK) == 0) usleep(800000);
  return syscall(SYS_fdatasync, file);
}
