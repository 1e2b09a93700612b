#pragma once
#include <stdbool.h>
#include <stddef.h>

/// Where all scripts of this process have their memory, one after the other.
#define ARENA_BASE ((char *)0x1000000000)
/// Every script may use 64 MiB. The output of `cjson`, `cmsgpack` or `struct`, and the arguments of one `redis.call`,
/// are gathered outside the arena, and may repeat one string thousands of times. So each has this limit too. A script
/// that exceeds one of these limits is ended, and from entry version 10 on it is undone.
#define ARENA_BYTES ((size_t)64 << 20)
/// With what a script may get in addition, for the replies of its calls.
#define ARENA_MOST_BYTES (2 * ARENA_BYTES)

/// False where the address is taken.
bool arena_open(void);
/// Empty.
void arena_clear(void);
/// A multiple of 16, by classes of size; null where there is no room. Which address comes follows from the calls before.
/// Only the arena's first `limit` bytes are used. A script's limit must never fall.
void *arena_resize(void *block, size_t old_size, size_t size, size_t limit);
/// Bytes from its start that are or were in use.
size_t arena_used(void);
/// Pages beyond go back to the system.
void arena_trim(void);
