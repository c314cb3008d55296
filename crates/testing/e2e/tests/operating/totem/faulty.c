/* A library for LD_PRELOAD that gives a server a late clock or a slow disk.
 *
 * LATE_SECONDS: the wall clock is late by so many seconds.
 * SLOW_WHILE:   each sync takes 0.8 s while the file with this path exists. */
#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *now) {
  const char *late = getenv("LATE_SECONDS");
  int result = syscall(SYS_clock_gettime, clock, now);
  if (result == 0 && late && clock == CLOCK_REALTIME) now->tv_sec -= atol(late);
  return result;
}

int fdatasync(int file) {
  const char *flag = getenv("SLOW_WHILE");
  if (flag && access(flag, F_OK) == 0) usleep(800000);
  return syscall(SYS_fdatasync, file);
}
