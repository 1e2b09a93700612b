#define _GNU_SOURCE
#include "script.h"

#include <pthread.h>
#include <stdio.h>
#include <sys/mman.h>

#include "arena.h"
#include "compiled.h"

enum {
    /// 200 calls of C within one another, each with a buffer of 8 KiB; only what is used is ever in memory.
    STACK_BYTES = 4 << 20,
    HOOK_STEPS = 1000,
    STEP_WORK = 8,
    ALLOCATION_WORK = 200,
    MOST_UNMETERED_WORK = 2000000000,
    /// Compiled in about 0.1 ms.
    SHORT_TEXT_BYTES = 4 << 10,
};

_Thread_local kintsugi_script *running;

// Under `turn`:
static pthread_mutex_t turn = PTHREAD_MUTEX_INITIALIZER;
static bool is_open;
/// Whose bytes are in the arena; null where nobody needs them.
static kintsugi_script *present;
/// What every script begins with, by its rules.
static buffer images[KINTSUGI_SCRIPT_UNDOABLE + 1];
static lua_State *state;
/// One stack is kept for the next.
static char *spare_stack;

void leave(kintsugi_script_event event) {
    kintsugi_script *script = running;
    script->event = event;
    swapcontext(&script->inside, &script->outside);
}

void did_work(int64_t work) {
    kintsugi_script *script = running;
    if (!script) return;
    script->work += work;
    if (script->work > (is_metered() ? KINTSUGI_SCRIPT_MOST_WORK : MOST_UNMETERED_WORK)) leave(KINTSUGI_SCRIPT_ENDED);
    if (script->work - script->turn_began > script->turn_limit) leave(KINTSUGI_SCRIPT_PAUSED);
}

void lack_memory(void) {
    if (running && is_undoable() && !running->only_compiles) leave(KINTSUGI_SCRIPT_NO_MEMORY);
}

void charge(int64_t work) {
    if (running->rules >= KINTSUGI_SCRIPT_PORTABLE) did_work(work);
}

void scratch_begin(void) { running->scratch.count = 0; }

void scratch_put(lua_State *L, const void *bytes, size_t count) {
    if (count > ARENA_BYTES - running->scratch.count) {
        lack_memory();
        // Lua has no call that raises this error, but for an allocation that fails.
        lua_newuserdata(L, ARENA_BYTES);
    }
    charge((int64_t)count / 4);
    buffer_put(&running->scratch, bytes, count);
}

void scratch_push(lua_State *L) { lua_pushlstring(L, (const char *)running->scratch.bytes, running->scratch.count); }

static void *allocate(void *context, void *block, size_t old_size, size_t size) {
    (void)context;
    if (size > old_size) did_work(ALLOCATION_WORK + (int64_t)(size - old_size));
    void *resized = arena_resize(block, old_size, size, ARENA_BYTES + (running ? running->extra_memory : 0));
    if (!resized && size > 0) lack_memory();
    return resized;
}

static void count_steps(lua_State *L, lua_Debug *where) {
    (void)L;
    (void)where;
    did_work(HOOK_STEPS * STEP_WORK);
}

static void keep_image(kintsugi_script_rules rules) {
    lua_gc(state, LUA_GCCOLLECT, 0);
    buffer_put(&images[rules], ARENA_BASE, arena_used());
}

static void change_library(const char *name, void (*change)(lua_State *)) {
    lua_getglobal(state, name);
    push_contents(state, 1);
    change(state);
    lua_settop(state, 0);
}

/// Takes the value at the top. It goes past the protection of the table below it.
static void put_field(lua_State *L, const char *name) {
    lua_pushstring(L, name);
    lua_insert(L, -2);
    lua_rawset(L, -3);
}

/// In the table at the top.
static void set_version(lua_State *L) {
    lua_pushliteral(L, "7.4.0");
    put_field(L, "REDIS_VERSION");
    lua_pushinteger(L, 0x00070400);
    put_field(L, "REDIS_VERSION_NUM");
    lua_pushliteral(L, "kintsugi");
    put_field(L, "SERVER_NAME");
}

/// In the globals at the top.
static void name_server(lua_State *L) {
    lua_getfield(L, -1, "redis");
    put_field(L, "server");
}

/// A library has globals of its own while it is loaded.
static void renew_library_globals(lua_State *L) {
    lua_getfield(L, LUA_REGISTRYINDEX, "library");
    name_server(L);
    lua_getfield(L, -1, "redis");
    set_version(L);
    lua_settop(L, 0);
}

static bool make_images(void) {
    if (!arena_open()) return false;
    arena_clear();
    state = lua_newstate(allocate, NULL);
    if (!state) return false;
    open_libraries(state);
    lua_sethook(state, count_steps, LUA_MASKCOUNT, HOOK_STEPS);
    keep_image(KINTSUGI_SCRIPT_OPEN);
    seal_libraries(state);
    keep_image(KINTSUGI_SCRIPT_SEALED);
    change_library("math", set_portable_math);
    change_library("cjson", set_json);
    keep_image(KINTSUGI_SCRIPT_PORTABLE);
    change_library("redis", set_version);
    change_library("_G", name_server);
    renew_library_globals(state);
    keep_image(KINTSUGI_SCRIPT_REDIS_7_4);
    keep_image(KINTSUGI_SCRIPT_METERED);
    keep_image(KINTSUGI_SCRIPT_UNDOABLE);
    return true;
}

/// What the handler left: a table with `err`, and where it was.
void put_failure(lua_State *L, kintsugi_script *script) {
    size_t size;
    const char *prefix = "", *source = NULL, *line = NULL;
    const char *message;
    if (lua_istable(L, -1)) {
        lua_getfield(L, -1, "err");
        message = lua_tolstring(L, -1, &size);
        if (!message) prefix = "ERR ";
        lua_getfield(L, -2, "source");
        lua_getfield(L, -3, "line");
        if (lua_isstring(L, -2) && lua_isstring(L, -1)) {
            source = lua_tostring(L, -2);
            line = lua_tostring(L, -1);
        }
    } else {
        message = lua_tolstring(L, -1, &size);
        prefix = "ERR ";
    }
    // Only now: each call above may run the script's own code, and never come back.
    buffer text = {0};
    buffer_text(&text, prefix);
    if (message) buffer_put(&text, message, size); else buffer_text(&text, "unknown error");
    if (source) {
        const char *place[] = {" script: ", script->name, ", on ", source, ":", line, "."};
        for (size_t i = 0; i < sizeof(place) / sizeof(place[0]); i++) buffer_text(&text, place[i]);
    }
    put_error(&script->output, (char *)text.bytes, text.count);
    buffer_free(&text);
}

void push_arguments(lua_State *L, kintsugi_script *script) {
    const uint8_t *at = script->input.bytes + script->text_size;
    uint32_t left = script->count;
    for (int part = 0; part < 2; part++) {
        uint32_t count = part == 0 ? script->keys : left;
        lua_createtable(L, (int)count, 0);
        for (uint32_t i = 1; i <= count; i++) {
            uint32_t size;
            memcpy(&size, at, 4);
            lua_pushlstring(L, (const char *)at + 4, size);
            lua_rawseti(L, -2, (int)i);
            at += 4 + size;
        }
        left -= count;
    }
}

/// Makes the value on top a global, which is refused to scripts.
static void set_global(lua_State *L, const char *name) {
    if (running->rules == KINTSUGI_SCRIPT_OPEN || !push_contents(L, LUA_GLOBALSINDEX)) lua_pushvalue(L, LUA_GLOBALSINDEX);
    lua_pushstring(L, name);
    lua_pushvalue(L, -3);
    lua_rawset(L, -3);
    lua_pop(L, 2);
}

static const char chunk[] = "chunk";

static int compile(lua_State *L) {
    kintsugi_script *script = running;
    const char *text = (const char *)script->input.bytes;
    // Compiled code is not checked by Lua, and could read and write anywhere.
    if (script->text_size > 0 && text[0] == LUA_SIGNATURE[0]) {
        const char *refusal = "ERR Error compiling script (new function): compiled code is not allowed";
        put_error(&script->output, refusal, strlen(refusal));
        return 0;
    }
    if (luaL_loadbuffer(L, text, script->text_size, script->is_library ? "@user_function" : "@user_script") != 0) {
        buffer message = {0};
        buffer_text(&message, script->is_library ? "ERR Error compiling function: "
                                                 : "ERR Error compiling script (new function): ");
        size_t size;
        const char *reason = lua_tolstring(L, -1, &size);
        buffer_put(&message, reason, size);
        put_error(&script->output, (char *)message.bytes, message.count);
        buffer_free(&message);
        return 0;
    }
    lua_setfield(L, LUA_REGISTRYINDEX, chunk);
    script->is_compiled = 1;
    return 0;
}

static int run_protected(lua_State *L) {
    kintsugi_script *script = running;
    lua_settop(L, 0);
    lua_pushcfunction(L, error_handler);
    lua_getfield(L, LUA_REGISTRYINDEX, chunk);
    if (script->is_library) {
        run_library(L);
        return 0;
    }
    push_arguments(L, script);
    set_global(L, "ARGV");
    set_global(L, "KEYS");
    int is_failed = lua_pcall(L, 0, 1, 1) != 0;
    script->output.count = 0;
    if (is_failed) put_failure(L, script); else put_result(L, &script->output);
    return 0;
}

static void run_inside(void) {
    kintsugi_script *script = running;
    int status = 0;
    if (!script->is_compiled) {
        int64_t before = script->work, limit = script->turn_limit;
        // Compiling a short text is not charged to the turn. Otherwise what this process has compiled before would decide where
        // turns end, and a simulator's seed would not replay.
        bool is_short = script->text_size <= SHORT_TEXT_BYTES;
        if (is_short) script->turn_limit = INT64_MAX;
        status = lua_cpcall(state, compile, NULL);
        if (is_short) {
            script->turn_began = script->work;
            script->turn_limit = limit;
        }
        // Between the two calls nothing in the arena points to this stack.
        if (script->is_compiled) keep_compiled(script, script->work - before);
    }
    if (script->is_compiled && !script->only_compiles) status = lua_cpcall(state, run_protected, NULL);
    if (status != 0) {
        script->output.count = 0;
        put_failure(state, script);
    }
    leave(KINTSUGI_SCRIPT_DONE);
}

kintsugi_script *kintsugi_script_new(
    const char *name, const void *text, size_t text_size, const void *arguments, size_t arguments_size, uint32_t count,
    uint32_t keys, uint64_t seed) {
    kintsugi_script *script = calloc(1, sizeof(kintsugi_script));
    if (!script) abort();
    script->name = strdup(name);
    if (!script->name) abort();
    buffer_put(&script->input, text, text_size);
    buffer_put(&script->input, arguments, arguments_size);
    script->text_size = text_size;
    script->count = count;
    script->keys = keys;
    script->random = seed & 0xffffffffffff;
    script->version = 2;
    return script;
}

void kintsugi_script_free(kintsugi_script *script) {
    pthread_mutex_lock(&turn);
    if (present == script) {
        arena_trim();
        present = NULL;
    }
    if (script->stack) {
        if (spare_stack) munmap(script->stack, STACK_BYTES); else spare_stack = script->stack;
    }
    pthread_mutex_unlock(&turn);
    free(script->name);
    free(script->function);
    buffer_free(&script->input);
    buffer_free(&script->output);
    buffer_free(&script->answer);
    buffer_free(&script->scratch);
    buffer_free(&script->aside);
    free(script);
}

/// Under `turn`: the arena becomes the script's.
static void enter(kintsugi_script *script) {
    if (present == script) return;
    if (present) {
        present->aside.count = 0;
        buffer_put(&present->aside, ARENA_BASE, arena_used());
    }
    present = script;
    if (script->stack) {
        memcpy(ARENA_BASE, script->aside.bytes, script->aside.count);
        return;
    }
    const buffer *image = &images[script->rules];
    if (!begin_compiled(script)) memcpy(ARENA_BASE, image->bytes, image->count);
    script->stack = spare_stack;
    spare_stack = NULL;
    if (!script->stack) {
        script->stack = mmap(NULL, STACK_BYTES, PROT_READ | PROT_WRITE,
                             MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_STACK, -1, 0);
        if (script->stack == MAP_FAILED) abort();
        mprotect(script->stack, 4096, PROT_NONE);
    }
    getcontext(&script->inside);
    script->inside.uc_stack.ss_sp = script->stack;
    script->inside.uc_stack.ss_size = STACK_BYTES;
    script->inside.uc_link = NULL;
    makecontext(&script->inside, run_inside, 0);
}

kintsugi_script_event kintsugi_script_run(kintsugi_script *script, int64_t work) {
    pthread_mutex_lock(&turn);
    if (!is_open) is_open = make_images();
    if (!is_open) {
        pthread_mutex_unlock(&turn);
        return KINTSUGI_SCRIPT_NO_ARENA;
    }
    enter(script);
    script->turn_began = script->work;
    script->turn_limit = work;
    running = script;
    swapcontext(&script->outside, &script->inside);
    running = NULL;
    pthread_mutex_unlock(&turn);
    return script->event;
}

void kintsugi_script_is_library(kintsugi_script *script, const char *function) {
    script->is_library = 1;
    script->function = function ? strdup(function) : NULL;
}

void kintsugi_script_follow(kintsugi_script *script, kintsugi_script_rules rules) { script->rules = rules; }

void kintsugi_script_only_compile(kintsugi_script *script) { script->only_compiles = 1; }

int64_t kintsugi_script_work(const kintsugi_script *script) { return script->work - script->turn_began; }

int64_t kintsugi_script_all_work(const kintsugi_script *script) { return script->work; }

void kintsugi_script_did_work(kintsugi_script *script, int64_t work) { script->work += work; }

const uint8_t *kintsugi_script_output(const kintsugi_script *script, size_t *size) {
    *size = script->output.count;
    return script->output.bytes;
}

uint32_t kintsugi_script_output_count(const kintsugi_script *script) { return script->output_count; }

int kintsugi_script_catches_errors(const kintsugi_script *script) { return script->catches_errors; }

void kintsugi_script_answer(kintsugi_script *script, const void *bytes, size_t size) {
    script->answer.count = 0;
    buffer_put(&script->answer, bytes, size);
    if (script->rules < KINTSUGI_SCRIPT_UNDOABLE) return;
    // Lua's copy of a reply is larger than the reply, so the longest one would not fit into `ARENA_BYTES`.
    size_t left = ARENA_MOST_BYTES - ARENA_BYTES - script->extra_memory;
    script->extra_memory += size < left ? size : left;
}
