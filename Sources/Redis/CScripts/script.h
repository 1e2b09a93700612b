#pragma once
#include <lua5.1/lauxlib.h>
#include <lua5.1/lua.h>
#include <ucontext.h>

#include "buffer.h"
#include "kintsugi_scripts.h"

struct kintsugi_script {
    char *name;
    /// Text, then arguments.
    buffer input;
    size_t text_size;
    uint32_t count;
    uint32_t keys;
    int only_compiles;
    /// Its text is a function in the arena's registry.
    int is_compiled;
    int is_library;
    kintsugi_script_rules rules;
    /// It registers its functions just now.
    int is_loading;
    /// To be called; null: none.
    char *function;
    uint64_t random;
    /// RESP version of what its commands answer.
    int version;
    buffer output;
    uint32_t output_count;
    /// The call in `output` is one of `redis.pcall`.
    int catches_errors;
    buffer answer;
    /// What a library function builds. The script owns it, as an error or the end of its work may come at any step.
    buffer scratch;
    /// The bytes of the arena that it may use beyond `ARENA_BYTES`.
    size_t extra_memory;

    int64_t work;
    int64_t turn_began;
    int64_t turn_limit;
    kintsugi_script_event event;
    ucontext_t inside;
    ucontext_t outside;
    char *stack;
    /// Its arena, while another's is in place.
    buffer aside;
};

/// The one that runs on this thread.
extern _Thread_local kintsugi_script *running;

static inline int is_metered(void) { return running->rules >= KINTSUGI_SCRIPT_METERED; }

static inline int is_undoable(void) { return running->rules >= KINTSUGI_SCRIPT_UNDOABLE; }

/// Back to the caller of `kintsugi_script_run`, and on from here with its next call.
void leave(kintsugi_script_event event);
/// Counts work; may pause, or end the script for good.
void did_work(int64_t work);
/// The script has met its limit of memory. One that can be undone ends here, because it must not catch that as an error.
void lack_memory(void);
/// Work that only counts under `KINTSUGI_SCRIPT_PORTABLE`.
void charge(int64_t work);

/// The script's scratch buffer: emptied, added to, and made a string. Adding more than the arena could hold is Lua's error of memory.
void scratch_begin(void);
void scratch_put(lua_State *L, const void *bytes, size_t count);
void scratch_push(lua_State *L);

/// Replies between Lua and the protocol.
void push_reply(lua_State *L, const buffer *reply, int version);
void put_result(lua_State *L, buffer *out);
void put_error(buffer *out, const char *text, size_t count);

/// Fills the global tables. Only while the image is made.
void open_libraries(lua_State *L);
/// After that: nobody changes them.
void seal_libraries(lua_State *L);
/// Replace functions in the table on top, which has the contents of `math` and of `cjson`.
void set_portable_math(lua_State *L);
void set_json(lua_State *L);
/// Pushes the table with a sealed one's contents; false, and nothing is pushed, for any other value.
int push_contents(lua_State *L, int at);
int error_handler(lua_State *L);
/// An error as a value, or raised.
int fail(lua_State *L, const char *text, int raises);
/// What the table `redis` has everywhere, in the table on top.
void set_constants(lua_State *L);
/// A script's mistakes are told; what it changes all the same is gone with the next image.
void protect(lua_State *L, int is_global);
/// Two tables: keys, and the other arguments.
void push_arguments(lua_State *L, kintsugi_script *script);
/// What the error handler left becomes the reply.
void put_failure(lua_State *L, kintsugi_script *script);

/// Libraries of functions.
void open_functions(lua_State *L);
void run_library(lua_State *L);
/// Of `string`.
extern const luaL_Reg pattern_functions[];
int luaopen_bit(lua_State *L);
int luaopen_struct(lua_State *L);
int luaopen_cmsgpack(lua_State *L);
