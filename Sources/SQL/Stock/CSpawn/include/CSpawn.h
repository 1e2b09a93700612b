#pragma once
// For the `Poller`: Swift's Glibc lacks it.
#include <sys/epoll.h>
#include <sys/types.h>

/// Starts a program in a session of its own. It gets SIGQUIT when the calling thread ends.
///
/// The four descriptors, which must be above 3, become its 0 to 3; it inherits no others. If the
/// caller is root, it runs as `user` and `group`. Returns its process id, or a negative error number.
pid_t kintsugi_spawn(char *const *arguments, char *const *environment, int input, int output, int errors, int directory,
                     uid_t user, gid_t group);
