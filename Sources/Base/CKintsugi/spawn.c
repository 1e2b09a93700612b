#define _GNU_SOURCE
#include "kintsugi_spawn.h"

#include <errno.h>
#include <signal.h>
#include <sys/fsuid.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

/// By system calls, because libc's functions would change the user of the parent's threads too.
static int become(uid_t user, gid_t group) {
  return geteuid() != 0 || (syscall(SYS_setgroups, 0, NULL) == 0 && syscall(SYS_setresgid, group, group, group) == 0 &&
                            syscall(SYS_setresuid, user, user, user) == 0);
}

/// In the child, which still shares the parent's memory, and so must run none of its handlers.
static int prepare(const int *descriptors, int count, kintsugi_tie tie, uid_t user, gid_t group, pid_t parent) {
  for (int number = 1; number < NSIG; number++)
    if (signal(number, SIG_DFL) == SIG_IGN && tie != KINTSUGI_DEPENDENT) signal(number, SIG_IGN);
  for (int at = 0; at < count; at++)
    if (descriptors[at] >= 0 && dup2(descriptors[at], at) < 0) return 0;
  if (tie == KINTSUGI_ATTACHED) return 1;
  if (tie == KINTSUGI_OWN_GROUP) return setpgid(0, 0) == 0;
  closefrom(count > 3 ? count : 3);
  if (setsid() < 0) return 0;
  if (tie == KINTSUGI_DETACHED) return 1;
  // A change of user clears the signal for the parent's death, so it comes first.
  return chdir("/") == 0 && become(user, group) && prctl(PR_SET_PDEATHSIG, SIGQUIT) == 0 && getppid() == parent;
}

pid_t kintsugi_spawn(const char *program, char *const *arguments, char *const *environment, const int *descriptors,
                     int count, kintsugi_tie tie, uid_t user, gid_t group) {
  sigset_t all, none, before;
  sigfillset(&all);
  sigemptyset(&none);
  pthread_sigmask(SIG_SETMASK, &all, &before);
  const pid_t parent = getpid();
  const int was_dumpable = prctl(PR_GET_DUMPABLE);
  volatile int error = 0;
  // `fork` would copy the page tables of all caches, and stall the node meanwhile.
  const pid_t child = vfork();
  if (child == 0) {
    if (prepare(descriptors, count, tie, user, group, parent)) {
      sigprocmask(SIG_SETMASK, tie == KINTSUGI_DEPENDENT ? &none : &before, NULL);
      (tie == KINTSUGI_ATTACHED ? execvpe : execve)(program, arguments, environment);
    }
    if (tie != KINTSUGI_DEPENDENT) error = errno;
    _exit(127);
  }
  if (child < 0) error = errno;
  else if (error) waitpid(child, NULL, 0);
  // The child's change of user has cleared this for the memory that both shared.
  if (was_dumpable == 1) prctl(PR_SET_DUMPABLE, 1);
  pthread_sigmask(SIG_SETMASK, &before, NULL);
  return error ? -error : child;
}

uid_t kintsugi_setfsuid(uid_t user) { return (uid_t)setfsuid(user); }
gid_t kintsugi_setfsgid(gid_t group) { return (gid_t)setfsgid(group); }
int kintsugi_setresuid(uid_t real, uid_t effective, uid_t saved) { return setresuid(real, effective, saved); }
