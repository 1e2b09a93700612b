#pragma once
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

/// Bytes that grow, outside the arena.
typedef struct {
    uint8_t *bytes;
    size_t count;
    size_t capacity;
} buffer;

static inline void buffer_put(buffer *b, const void *bytes, size_t count) {
    if (count > b->capacity - b->count) {
        size_t capacity = b->capacity * 2 > b->count + count ? b->capacity * 2 : b->count + count + 64;
        uint8_t *grown = realloc(b->bytes, capacity);
        if (!grown) abort();
        b->bytes = grown;
        b->capacity = capacity;
    }
    if (count > 0) memcpy(b->bytes + b->count, bytes, count);
    b->count += count;
}

static inline void buffer_text(buffer *b, const char *text) { buffer_put(b, text, strlen(text)); }

static inline void buffer_free(buffer *b) {
    free(b->bytes);
    *b = (buffer){0};
}
