// Preloaded into nodes whose instructions are counted. Once the file $SLOW_SINCE holds a moment of the monotonic clock, time
// passes `factor` times as slowly for them, so that timers add next to nothing however busy the machine is.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <unistd.h>

#define ORIGINAL(name) \
    static __typeof__(name) *original; \
    if (!original) original = dlsym(RTLD_NEXT, #name)

static const long factor = 200, second = 1000000000, day = 86400;
static const volatile long *since;

__attribute__((constructor)) static void map_switch(void) {
    int file = open(getenv("SLOW_SINCE"), O_RDONLY);
    since = mmap(NULL, sizeof *since, PROT_READ, MAP_SHARED, file, 0);
    close(file);
}

static long nanoseconds(struct timespec time) { return time.tv_sec * second + time.tv_nsec; }
static struct timespec timespec(long time) { return (struct timespec){time / second, time % second}; }
static long stretch(void) { return since && *since ? factor : 1; }
static int stretched(int milliseconds) { return milliseconds > 0 ? milliseconds * stretch() : milliseconds; }

static long true_time(clockid_t clock) {
    struct timespec now;
    syscall(SYS_clock_gettime, clock, &now);
    return nanoseconds(now);
}

// How far the clocks have fallen behind at that moment of the monotonic one.
static long lag(long now) { return stretch() > 1 && now > *since ? now - *since - (now - *since) / factor : 0; }

int clock_gettime(clockid_t clock, struct timespec *time) {
    long now = true_time(clock);
    if (clock >= 0 && clock != CLOCK_PROCESS_CPUTIME_ID && clock != CLOCK_THREAD_CPUTIME_ID) {
        now -= lag(clock == CLOCK_MONOTONIC ? now : true_time(CLOCK_MONOTONIC));
    }
    *time = timespec(now);
    return 0;
}

// The kernel's time for a deadline. Only the wall clock counts decades.
static struct timespec postponed(struct timespec deadline) {
    long now = true_time(deadline.tv_sec > 10000 * day ? CLOCK_REALTIME : CLOCK_MONOTONIC);
    if (deadline.tv_sec > now / second + day) return deadline;
    long left = nanoseconds(deadline) - now + lag(true_time(CLOCK_MONOTONIC));
    return left > 0 ? timespec(now + left * stretch()) : deadline;
}

int timerfd_settime(int timer, int flags, const struct itimerspec *wanted, struct itimerspec *before) {
    struct itimerspec later = *wanted;
    later.it_value = flags & TFD_TIMER_ABSTIME ? postponed(later.it_value) : timespec(nanoseconds(later.it_value) * stretch());
    return syscall(SYS_timerfd_settime, timer, flags, &later, before);
}

int nanosleep(const struct timespec *length, struct timespec *left) {
    struct timespec longer = timespec(nanoseconds(*length) * stretch());
    return syscall(SYS_nanosleep, &longer, left);
}

int usleep(useconds_t microseconds) {
    struct timespec length = timespec(microseconds * 1000L);
    return nanosleep(&length, NULL);
}

int poll(struct pollfd *files, nfds_t count, int milliseconds) {
    ORIGINAL(poll);
    return original(files, count, stretched(milliseconds));
}

int epoll_wait(int set, struct epoll_event *events, int count, int milliseconds) {
    ORIGINAL(epoll_wait);
    return original(set, events, count, stretched(milliseconds));
}

int sem_timedwait(sem_t *semaphore, const struct timespec *deadline) {
    ORIGINAL(sem_timedwait);
    struct timespec later = postponed(*deadline);
    return original(semaphore, &later);
}

int sem_clockwait(sem_t *semaphore, clockid_t clock, const struct timespec *deadline) {
    ORIGINAL(sem_clockwait);
    struct timespec later = postponed(*deadline);
    return original(semaphore, clock, &later);
}

int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *mutex, const struct timespec *deadline) {
    ORIGINAL(pthread_cond_timedwait);
    struct timespec later = postponed(*deadline);
    return original(condition, mutex, &later);
}

// A node whose `unshare` fails does without the process that shares its memory, which valgrind could not run.
int unshare(int flags) {
    errno = ENOSYS;
    return -1;
}
