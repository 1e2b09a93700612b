#include "compiled.h"

#include "arena.h"

enum { MOST_TEXTS = 64, MOST_IMAGE_BYTES = 2 << 20 };

typedef struct {
    buffer text;
    buffer image;
    int is_library;
    kintsugi_script_rules rules;
    int64_t work;
    /// By `uses`, when it was wanted last. 0: the place is free.
    uint64_t used;
} compiled;

static compiled texts[MOST_TEXTS];
static uint64_t uses;

static int is_of(const compiled *one, const kintsugi_script *script) {
    return one->used > 0 && one->text.count == script->text_size && one->is_library == script->is_library
           && one->rules == script->rules && memcmp(one->text.bytes, script->input.bytes, script->text_size) == 0;
}

int begin_compiled(kintsugi_script *script) {
    for (compiled *one = texts; one < texts + MOST_TEXTS; one++) {
        if (!is_of(one, script)) continue;
        one->used = ++uses;
        memcpy(ARENA_BASE, one->image.bytes, one->image.count);
        script->work += one->work;
        script->is_compiled = 1;
        return 1;
    }
    return 0;
}

void keep_compiled(const kintsugi_script *script, int64_t work) {
    if (script->text_size > MOST_IMAGE_BYTES || arena_used() > MOST_IMAGE_BYTES) return;
    compiled *place = texts;
    for (compiled *one = texts; one < texts + MOST_TEXTS; one++) {
        if (is_of(one, script)) return;
        if (one->used < place->used) place = one;
    }
    buffer_free(&place->text);
    buffer_free(&place->image);
    *place = (compiled){.is_library = script->is_library, .rules = script->rules, .work = work, .used = ++uses};
    buffer_put(&place->text, script->input.bytes, script->text_size);
    buffer_put(&place->image, ARENA_BASE, arena_used());
}
