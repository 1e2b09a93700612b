#define _GNU_SOURCE
#include "kintsugi_hold.h"
#include <errno.h>
#include <sys/ptrace.h>
#include <sys/wait.h>

int kintsugi_hold_thread(int thread) {
  if (ptrace(PTRACE_SEIZE, thread, 0, 0) != 0) return errno;
  if (ptrace(PTRACE_INTERRUPT, thread, 0, 0) != 0) return errno;
  return waitpid(thread, 0, __WALL) < 0 ? errno : 0;
}

int kintsugi_let_go_thread(int thread) { return ptrace(PTRACE_DETACH, thread, 0, 0) != 0 ? errno : 0; }
