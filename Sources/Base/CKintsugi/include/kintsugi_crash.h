#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/// Crash notes (docs/internals/journal-format.md). Threads keep what they do in memory, and only the handler of a fatal
/// signal writes it. Every text has to stay valid for as long as it is set.

typedef enum { KINTSUGI_IDLE, KINTSUGI_COMMAND, KINTSUGI_READ, KINTSUGI_REQUEST } kintsugi_work_kind;

typedef struct {
    kintsugi_work_kind kind;
    const char *name;
    /// Without a space, `scope` is a group. Without a user, `client` is looked up.
    const char *space, *user;
    /// Only their fingerprint is written.
    const void *bytes;
    size_t length;
    uint64_t scope, client, index, origin, run, sequence;
} kintsugi_work;

typedef struct {
    uint64_t group, term, index, offset, roster_version;
    const char *space;
    bool has_reach;
} kintsugi_replica;

/// A note takes at most so many bytes.
static const size_t kintsugi_note_bytes = 256 << 10;

/// From now on a fatal signal overwrites the file `reserved` with a note that begins with `head`, and renames it to `path`.
/// With `allows_traps`, work traps if it has the bytes `kintsugi-trap-` followed by `command`, `read` or `request`, as its
/// kind is.
void kintsugi_record_crashes(const char *reserved, const char *path, const char *head, bool allows_traps);

/// Gives the calling thread a second stack, on which a note can be written when its own has overflowed.
void kintsugi_prepare_thread(void);

/// Of the calling thread.
void kintsugi_begin_work(const kintsugi_work *work);
void kintsugi_end_work(void);
kintsugi_work kintsugi_current_work(void);

/// Of the calling Swift task, on whichever thread it runs. Returns what ends it.
int kintsugi_begin_task_work(const kintsugi_work *work);
void kintsugi_end_task_work(int slot);

/// The client's requests are those of the calling thread's user. Only on the core loop, as are the next two.
void kintsugi_note_client(uint64_t client);
/// The client stands for this user's request with this fingerprint.
void kintsugi_note_sender(uint64_t client, const char *user, uint64_t length, uint64_t hash);

/// NULL if there are too many. Setting its group to 0 frees it.
kintsugi_replica *kintsugi_add_replica(uint64_t group);
