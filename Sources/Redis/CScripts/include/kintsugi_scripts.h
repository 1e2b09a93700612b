#pragma once
#include <stddef.h>
#include <stdint.h>

/// Lua 5.1 for the cache: every replica runs every script, from equal bytes to an equal end.
///
/// A script's memory is an arena at one fixed address, the same in every process, put back to one image before each run:
/// so the order of `pairs`, which follows addresses, and the element at which memory ends are the same everywhere. It runs on
/// a stack of its own, and comes back to its caller with an event whenever it wants something; or to pause, from wherever it
/// is. It knows no clock and no chance, and ends by work done, not by time.
///
/// One arena a process: of scripts that are paused at the same time all but one have their bytes put aside. Threads may run
/// scripts beside one another: they take turns.

typedef struct kintsugi_script kintsugi_script;

/// About five seconds. What Redis does in half a second has to fit, so nothing should be charged ten times its time there.
static const int64_t KINTSUGI_SCRIPT_MOST_WORK = 5000000000;

/// A reply that has passed 16 MiB is cut short, and of no use. Tables that hold each other would otherwise make a reply
/// without an end. The names and descriptions of a library's functions have the same limit in all, and registering a
/// function beyond it fails with an error.
static const size_t KINTSUGI_SCRIPT_MOST_REPLY_BYTES = 16 << 20;
/// The same under `KINTSUGI_SCRIPT_UNDOABLE`.
static const size_t KINTSUGI_SCRIPT_MOST_UNDOABLE_REPLY_BYTES = 64 << 20;

/// What a script can do, by the version of its entry. Each has all of the one before.
typedef enum {
    /// It can change its globals, and tables like `redis`, for the one run.
    KINTSUGI_SCRIPT_OPEN,
    KINTSUGI_SCRIPT_SEALED,
    /// Its mathematics does not depend on the processor. All that it builds outside its arena has a limit, and counts as work.
    KINTSUGI_SCRIPT_PORTABLE,
    /// The version that it is told is 7.4, and `server` is another name of `redis`.
    KINTSUGI_SCRIPT_REDIS_7_4,
    /// It is charged for what a function has done, not for the size of its arguments, and may do more.
    KINTSUGI_SCRIPT_METERED,
    /// It cannot catch a lack of memory, has further memory for the replies of its calls, and may give a longer reply.
    KINTSUGI_SCRIPT_UNDOABLE,
} kintsugi_script_rules;

typedef enum {
    /// `output` is its reply, in RESP3.
    KINTSUGI_SCRIPT_DONE,
    /// `output` has the words of a command, `output_count` of them, each as u32 length, bytes. `answer` it and go on.
    KINTSUGI_SCRIPT_CALL,
    /// `output` is to be answered with its SHA-1, 40 digits.
    KINTSUGI_SCRIPT_SHA1,
    /// The work of this turn is done: go on in the next.
    KINTSUGI_SCRIPT_PAUSED,
    /// It has done more than a script may, and is over.
    KINTSUGI_SCRIPT_ENDED,
    /// It wants more memory than a script may have, and is over. Only under `KINTSUGI_SCRIPT_UNDOABLE`.
    KINTSUGI_SCRIPT_NO_MEMORY,
    /// There is no room at the arena's address.
    KINTSUGI_SCRIPT_NO_ARENA,
} kintsugi_script_event;

/// All bytes are copied. `name`: for errors. `arguments`: `count` times u32 length, bytes, of which the first `keys` are keys.
kintsugi_script *kintsugi_script_new(
    const char *name, const void *text, size_t text_size, const void *arguments, size_t arguments_size, uint32_t count,
    uint32_t keys, uint64_t seed);
/// The text registers functions. `function`: the one that is called. Null: the reply is a `*`, then for each u32 length, name,
/// u8 flags (no-writes, allow-oom, allow-stale, no-cluster, allow-cross-slot-keys; the lowest first), u8 whether it has a
/// description, u32 length, description; or an error.
void kintsugi_script_is_library(kintsugi_script *script, const char *function);
/// Before its first run.
void kintsugi_script_follow(kintsugi_script *script, kintsugi_script_rules rules);
/// It will not be run: its reply is empty, or what is wrong with the text.
void kintsugi_script_only_compile(kintsugi_script *script);
void kintsugi_script_free(kintsugi_script *script);

/// Goes on until the next event, or until about `work` is done (a unit: about a nanosecond).
kintsugi_script_event kintsugi_script_run(kintsugi_script *script, int64_t work);
/// Of the run before.
int64_t kintsugi_script_work(const kintsugi_script *script);
int64_t kintsugi_script_all_work(const kintsugi_script *script);
/// Counts what was done for it outside. It ends by that, too, once it goes on.
void kintsugi_script_did_work(kintsugi_script *script, int64_t work);

const uint8_t *kintsugi_script_output(const kintsugi_script *script, size_t *size);
uint32_t kintsugi_script_output_count(const kintsugi_script *script);
/// Whether the command in `output` was called with `redis.pcall`.
int kintsugi_script_catches_errors(const kintsugi_script *script);
/// A command's reply in RESP3, or a digest. Copied.
void kintsugi_script_answer(kintsugi_script *script, const void *bytes, size_t size);
