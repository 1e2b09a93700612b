#pragma once
#include <semaphore.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

/// Names the calling thread, for tools that list threads. At most 15 bytes count.
void kintsugi_name_thread(const char *name);
/// Asks for a higher priority of the calling thread: before all ordinary threads (SCHED_RR), or else by `nice`. 0 if
/// granted, else errno. Only for threads that do next to nothing.
int kintsugi_raise_priority(int nice);
/// The calling thread gives way to all others, at the processor and, where the system schedules it, at the disk.
void kintsugi_lower_priority(void);
/// Opens a file for reads that go to the disk and not to the page cache (O_DIRECT), where the file system has such reads;
/// `direct` says whether. The descriptor, or -1 and errno.
int kintsugi_open_direct(const char *path, int *direct);
/// From here on writes to an open file go to the disk and not to the page cache (O_DIRECT); 0, or errno where the file system
/// has no such writes.
int kintsugi_write_direct(int fd);
/// Gives the space of a range back: it reads as zeros then. 0, or errno.
int kintsugi_punch_hole(int fd, off_t offset, off_t length);
/// What the page cache holds of a range is let go of, where it is clean.
void kintsugi_forget_pages(int fd, off_t offset, off_t length);
/// Takes the exclusive lock on a file, not waiting; 0, or errno (EWOULDBLOCK: another process has it).
int kintsugi_try_lock(int fd);
/// Whether huge pages may be used from here on: the first byte touched then takes 2 MiB.
void kintsugi_advise_huge(void *start, size_t length, bool is_huge);

/// Memory from the system itself, at a multiple of `length`, which is a power of two; null where there is none.
void *kintsugi_map_aligned(size_t length);
/// Gives freed memory back to the system.
void kintsugi_trim_memory(void);
/// From here on blocks of this size or more are the system's again as soon as they are freed.
void kintsugi_return_blocks(size_t size);
/// The beginning of what TCP_INFO gives (linux/tcp.h): glibc's own has no counts of bytes.
typedef struct {
    uint8_t state, congestion, retransmits, timers[21];
    uint32_t unacked, others[23];
    uint64_t bytes_acked, bytes_received;
    uint32_t segments[2], notsent_bytes, min_rtt;
} kintsugi_tcp_info;
/// Standard output goes out line by line also where it is no terminal.
void kintsugi_buffer_lines(void);
/// Starts writing a range of a file to the disk, and waits for the one that lies `paced` bytes before it: so that a large
/// file does not pile up in memory until its sync, and hold up the syncs of others then. No promise of durability.
/// Returns 0 or errno: writes were lost, and no later sync will say so.
int kintsugi_write_back(int fd, off_t offset, off_t length, off_t paced);

/// Waits for what of a file is on its way to the disk, and sends the rest. It stays in the page cache. Returns as above.
int kintsugi_flush(int fd);
/// Waits for a semaphore at most so long (CLOCK_MONOTONIC). 0, or ETIMEDOUT.
int kintsugi_wait_semaphore(sem_t *semaphore, uint64_t nanoseconds);
