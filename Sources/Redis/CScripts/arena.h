#pragma once
#include <stdbool.h>
#include <stddef.h>

/// Where all scripts of this process have their memory, one after the other.
#define ARENA_BASE ((char *)0x1000000000)
#define ARENA_BYTES ((size_t)64 << 20)

/// False where the address is taken.
bool arena_open(void);
/// Empty.
void arena_clear(void);
/// A multiple of 16, by classes of size; null where there is no room. Which address comes follows from the calls before.
void *arena_resize(void *block, size_t old_size, size_t size);
/// Bytes from its start that are or were in use.
size_t arena_used(void);
/// Pages beyond go back to the system.
void arena_trim(void);
