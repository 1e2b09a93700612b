#define _GNU_SOURCE
#include "arena.h"

#include <stdint.h>
#include <string.h>
#include <sys/mman.h>

enum { SMALL = 512, CLASSES = 33 + 4 * 20, KEPT = 1 << 20 };

/// At the arena's start, so that an image of the arena has it too.
typedef struct {
    char *top;
    void *free[CLASSES];
} heap;

static heap *const the_heap = (heap *)ARENA_BASE;

bool arena_open(void) {
    void *place = mmap(ARENA_BASE, ARENA_MOST_BYTES, PROT_READ | PROT_WRITE,
                       MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_FIXED_NOREPLACE, -1, 0);
    if (place == ARENA_BASE) return true;
    // An old kernel takes the address for a wish.
    if (place != MAP_FAILED) munmap(place, ARENA_MOST_BYTES);
    return false;
}

void arena_clear(void) {
    memset(the_heap, 0, sizeof(heap));
    the_heap->top = ARENA_BASE + ((sizeof(heap) + 15) & ~(size_t)15);
}

/// Steps of 16 bytes up to 512, then a quarter of each power of two.
static unsigned class_of(size_t size, size_t *capacity) {
    if (size <= SMALL) {
        unsigned class = (unsigned)((size + 15) / 16);
        *capacity = (size_t)class * 16;
        return class;
    }
    unsigned power = 63 - (unsigned)__builtin_clzll(size - 1);
    size_t step = (size_t)1 << (power - 2);
    size_t quarter = ((size - 1) >> (power - 2)) & 3;
    *capacity = ((size_t)1 << power) + (quarter + 1) * step;
    return 33 + (power - 9) * 4 + (unsigned)quarter;
}

static void *allocate(size_t size, size_t limit) {
    size_t capacity;
    if (size > limit) return NULL;
    unsigned class = class_of(size, &capacity);
    void *block = the_heap->free[class];
    if (block) {
        memcpy(&the_heap->free[class], block, sizeof(void *));
        return block;
    }
    if (capacity > (size_t)(ARENA_BASE + limit - the_heap->top)) return NULL;
    block = the_heap->top;
    the_heap->top += capacity;
    return block;
}

static void release(void *block, size_t size) {
    size_t capacity;
    unsigned class = class_of(size, &capacity);
    memcpy(block, &the_heap->free[class], sizeof(void *));
    the_heap->free[class] = block;
}

void *arena_resize(void *block, size_t old_size, size_t size, size_t limit) {
    if (size == 0) {
        if (block && old_size > 0) release(block, old_size);
        return NULL;
    }
    if (!block || old_size == 0) return allocate(size, limit);
    size_t old_capacity, capacity;
    if (class_of(old_size, &old_capacity) == class_of(size, &capacity)) return block;
    void *new = allocate(size, limit);
    // Lua counts on a smaller block being had.
    if (!new) return size < old_size ? block : NULL;
    memcpy(new, block, old_size < size ? old_size : size);
    release(block, old_size);
    return new;
}

size_t arena_used(void) { return (size_t)(the_heap->top - ARENA_BASE); }

void arena_trim(void) {
    if (arena_used() > KEPT) madvise(ARENA_BASE + KEPT, ARENA_MOST_BYTES - KEPT, MADV_DONTNEED);
}
