#pragma once
#include <sys/types.h>

/// See `Subprocess.Tie`.
typedef enum { KINTSUGI_ATTACHED, KINTSUGI_OWN_GROUP, KINTSUGI_DETACHED, KINTSUGI_DEPENDENT } kintsugi_tie;

/// The `count` descriptors become the child's first ones, and must lie above those. A negative one is skipped. Returns
/// the process id, or a negative error number.
pid_t kintsugi_spawn(const char *program, char *const *arguments, char *const *environment, const int *descriptors,
                     int count, kintsugi_tie tie, uid_t user, gid_t group);

// Swift's Glibc lacks these.
uid_t kintsugi_setfsuid(uid_t user);
gid_t kintsugi_setfsgid(gid_t group);
int kintsugi_setresuid(uid_t real, uid_t effective, uid_t saved);
