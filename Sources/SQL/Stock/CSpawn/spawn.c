#define _GNU_SOURCE
#include "CSpawn.h"

#include <errno.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

/// By system calls, because libc's functions would change the user of the parent's threads too.
static int become(uid_t user, gid_t group) {
  return geteuid() != 0 || (syscall(SYS_setgroups, 0, NULL) == 0 && syscall(SYS_setresgid, group, group, group) == 0 &&
                            syscall(SYS_setresuid, user, user, user) == 0);
}

pid_t kintsugi_spawn(char *const *arguments, char *const *environment, int input, int output, int errors, int directory,
                     uid_t user, gid_t group) {
  sigset_t all, none, before;
  sigfillset(&all);
  sigemptyset(&none);
  pthread_sigmask(SIG_SETMASK, &all, &before);
  const pid_t parent = getpid();
  const int was_dumpable = prctl(PR_GET_DUMPABLE);
  // `fork` would copy the page tables of all caches, and stall the node meanwhile.
  const pid_t child = vfork();
  if (child == 0) {
    for (int number = 1; number < NSIG; number++) signal(number, SIG_DFL);
    // A change of user clears the signal for the parent's death, so it comes first.
    if (setsid() >= 0 && dup2(input, 0) >= 0 && dup2(output, 1) >= 0 && dup2(errors, 2) >= 0 && dup2(directory, 3) >= 0 &&
        chdir("/") == 0 && become(user, group) && prctl(PR_SET_PDEATHSIG, SIGQUIT) == 0 && getppid() == parent) {
      syscall(SYS_close_range, 4u, ~0u, 0u);
      sigprocmask(SIG_SETMASK, &none, NULL);
      execve(arguments[0], arguments, environment);
    }
    _exit(127);
  }
  const int error = errno;
  // The child's change of user has cleared this for the memory that both shared.
  if (was_dumpable == 1) prctl(PR_SET_DUMPABLE, 1);
  pthread_sigmask(SIG_SETMASK, &before, NULL);
  return child < 0 ? -error : child;
}
