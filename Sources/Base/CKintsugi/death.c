#define _GNU_SOURCE
#include "kintsugi_death.h"
#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

struct keeper {
  pid_t parent;
  /// A pipe that the keeper closes when no call of its own can fail any more.
  int settled[2];
};

/// Linux shares the processor between sessions first, and priorities count only within one.
static void yield_to_other_sessions(void) {
  if (setsid() < 0) return;
  long file = syscall(SYS_openat, AT_FDCWD, "/proc/self/autogroup", O_WRONLY);
  if (file >= 0) syscall(SYS_write, file, "19", 2);
}

// Shares memory with the process that it belongs to, and so errno and all else of the thread that made it: system calls only,
// and nothing written to memory.
static int keep(void *argument) {
  const struct keeper keeper = *(struct keeper *)argument;
  prctl(PR_SET_NAME, "kintsugi-memory");
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  // 1. The parent dies. 2. The request to be told comes too late. 3. Nobody would end the keeper.
  if (getppid() != keeper.parent) return 0;
  // To free the memory takes time, and those who take over need the processor.
  yield_to_other_sessions();
  if (syscall(SYS_close_range, 0u, ~0u, 0u) != 0) syscall(SYS_close, keeper.settled[1]);
  setpriority(PRIO_PROCESS, 0, 19);
  for (;;) pause();
}

/// What is opened later has at least this number.
static _Atomic unsigned opened_later;

int kintsugi_close_sockets_first(void) {
  if (unshare(CLONE_FILES) != 0) return errno;
  int next = open("/dev/null", O_RDONLY | O_CLOEXEC);
  if (next >= 0) {
    close(next);
    opened_later = (unsigned)next;
  }
  const size_t size = 16384;
  char *stack = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1, 0);
  if (stack == MAP_FAILED) return errno;
  struct keeper keeper = {.parent = getpid()};
  if (pipe2(keeper.settled, O_CLOEXEC) != 0) {
    munmap(stack, size);
    return errno;
  }
  // The keeper inherits the mask, so that a terminal's Ctrl-C does not end it.
  sigset_t all, before;
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, &before);
  int pid = clone(keep, stack + size, CLONE_VM, &keeper);
  int error = pid < 0 ? errno : 0;
  close(keeper.settled[1]);
  while (read(keeper.settled[0], &(char){0}, 1) > 0) continue;
  close(keeper.settled[0]);
  pthread_sigmask(SIG_SETMASK, &before, NULL);
  if (error) munmap(stack, size);
  return error;
}

void kintsugi_hold_nothing(void) {
  if (opened_later > 0 && unshare(CLONE_FILES) == 0) syscall(SYS_close_range, (unsigned)opened_later, ~0u, 0u);
}
