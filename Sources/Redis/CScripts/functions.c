#include "script.h"

// Libraries of functions. A library's text is run before each call: it may only register functions then. So its variables begin
// anew with every call, and are the same on every replica.

static const char *const flags[] = {"no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"};

/// Of a registration.
typedef struct {
    const char *name;
    size_t name_size;
    const char *description;
    size_t description_size;
    uint8_t flags;
} function;

static int read_flags(lua_State *L, uint8_t *bits) {
    for (int i = 1;; i++) {
        lua_rawgeti(L, -1, i);
        if (lua_isnil(L, -1)) {
            lua_pop(L, 1);
            return 1;
        }
        const char *word = lua_isstring(L, -1) ? lua_tostring(L, -1) : "";
        size_t at = 0;
        while (at < sizeof(flags) / sizeof(flags[0]) && strcasecmp(flags[at], word) != 0) at++;
        lua_pop(L, 1);
        if (at == sizeof(flags) / sizeof(flags[0])) return 0;
        *bits |= (uint8_t)(1 << at);
    }
}

/// The fields of the table at 1; the callback comes to 2. What is wrong, or null. Texts as in Redis.
static const char *read_fields(lua_State *L, function *f) {
    if (!lua_istable(L, 1)) {
        return "ERR calling redis.register_function with a single argument is only applicable to Lua table (representing named "
               "arguments).";
    }
    lua_pushnil(L);
    lua_pushnil(L);
    while (lua_next(L, 1)) {
        if (lua_type(L, -2) != LUA_TSTRING) return "ERR named argument key given to redis.register_function is not a string";
        const char *key = lua_tostring(L, -2);
        if (strcasecmp(key, "function_name") == 0) {
            if (lua_type(L, -1) != LUA_TSTRING) return "ERR function_name argument given to redis.register_function must be a string";
            f->name = lua_tolstring(L, -1, &f->name_size);
        } else if (strcasecmp(key, "description") == 0) {
            if (lua_type(L, -1) != LUA_TSTRING) return "ERR description argument given to redis.register_function must be a string";
            f->description = lua_tolstring(L, -1, &f->description_size);
        } else if (strcasecmp(key, "callback") == 0) {
            if (!lua_isfunction(L, -1)) return "ERR callback argument given to redis.register_function must be a function";
            lua_pushvalue(L, -1);
            lua_replace(L, 2);
        } else if (strcasecmp(key, "flags") == 0) {
            if (!lua_istable(L, -1)) {
                return "ERR flags argument to redis.register_function must be a table representing function flags";
            }
            if (!read_flags(L, &f->flags)) return "ERR unknown flag given";
        } else {
            return "ERR unknown argument given to redis.register_function";
        }
        lua_pop(L, 1);
    }
    if (!f->name) return "ERR redis.register_function must get a function name argument";
    if (!lua_isfunction(L, 2)) return "ERR redis.register_function must get a callback argument";
    return NULL;
}

static int is_name(const char *name, size_t size) {
    for (size_t i = 0; i < size; i++) {
        char c = name[i];
        if (!((c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '_')) return 0;
    }
    return size > 0;
}

static void put_counted(buffer *out, const char *text, size_t size) {
    uint32_t length = (uint32_t)size;
    buffer_put(out, &length, 4);
    buffer_put(out, text, size);
}

/// Notes a function, for the caller in `output` and for a call in the registry.
static int register_function(lua_State *L) {
    kintsugi_script *script = running;
    function f = {0};
    int count = lua_gettop(L);
    if (!script->is_loading) return fail(L, "ERR redis.register_function can only be called on FUNCTION LOAD command", 1);
    if (count < 1 || count > 2) return fail(L, "ERR wrong number of arguments to redis.register_function", 1);
    if (count == 1) {
        const char *problem = read_fields(L, &f);
        if (problem) return fail(L, problem, 1);
    } else {
        if (!lua_isstring(L, 1)) return fail(L, "ERR first argument to redis.register_function must be a string", 1);
        f.name = lua_tolstring(L, 1, &f.name_size);
        if (!lua_isfunction(L, 2)) {
            return fail(L, "ERR second argument to redis.register_function must be a function", 1);
        }
    }
    if (!is_name(f.name, f.name_size)) {
        return fail(L, "ERR Library names can only contain letters, numbers, or underscores(_) and must be at least one character "
                       "long", 1);
    }
    if (script->rules >= KINTSUGI_SCRIPT_PORTABLE
        && script->output.count + f.name_size + f.description_size > KINTSUGI_SCRIPT_MOST_REPLY_BYTES) {
        return fail(L, "ERR the names and descriptions of a library's functions may have 16 MiB in all", 1);
    }
    lua_getfield(L, LUA_REGISTRYINDEX, "functions");
    lua_getfield(L, -1, f.name);
    if (!lua_isnil(L, -1)) return fail(L, "ERR Function already exists in the library", 1);
    lua_pop(L, 1);
    lua_pushvalue(L, 2);
    lua_setfield(L, -2, f.name);
    put_counted(&script->output, f.name, f.name_size);
    uint8_t marks[2] = {f.flags, f.description != NULL};
    buffer_put(&script->output, marks, 2);
    put_counted(&script->output, f.description, f.description_size);
    return 0;
}

void open_functions(lua_State *L) {
    lua_createtable(L, 0, 1);
    lua_newtable(L);
    lua_pushcfunction(L, register_function);
    lua_setfield(L, -2, "register_function");
    set_constants(L);
    protect(L, 1);
    lua_setfield(L, -2, "redis");
    protect(L, 1);
    lua_setfield(L, LUA_REGISTRYINDEX, "library");
}

/// The globals of a library while it is loaded. None can be set.
static void push_globals(lua_State *L) {
    lua_newtable(L);
    lua_newtable(L);
    protect(L, 0);
    lua_getmetatable(L, -1);
    lua_remove(L, -2);
    lua_getfield(L, LUA_REGISTRYINDEX, "library");
    lua_setfield(L, -2, "__index");
    lua_setmetatable(L, -2);
}

void run_library(lua_State *L) {
    kintsugi_script *script = running;
    lua_newtable(L);
    lua_setfield(L, LUA_REGISTRYINDEX, "functions");
    push_globals(L);
    lua_pushvalue(L, -1);
    lua_insert(L, 2);
    lua_setfenv(L, 3);
    script->output.count = 0;
    buffer_put(&script->output, "*", 1);
    script->is_loading = 1;
    int is_failed = lua_pcall(L, 0, 0, 0) != 0;
    script->is_loading = 0;
    if (is_failed) {
        int is_table = lua_istable(L, -1);
        if (is_table) lua_getfield(L, -1, "err");
        buffer text = {0};
        size_t size = 0;
        buffer_text(&text, "ERR Error registering functions: ");
        if (!is_table) buffer_text(&text, "ERR ");
        const char *message = lua_tolstring(L, -1, &size);
        buffer_put(&text, message, message ? size : 0);
        script->output.count = 0;
        put_error(&script->output, (char *)text.bytes, text.count);
        buffer_free(&text);
        return;
    }
    if (!script->function) return;
    // From now on its functions see what a script sees.
    lua_getmetatable(L, 2);
    lua_pushvalue(L, LUA_GLOBALSINDEX);
    lua_setfield(L, -2, "__index");
    lua_settop(L, 1);
    lua_getfield(L, LUA_REGISTRYINDEX, "functions");
    lua_getfield(L, -1, script->function);
    lua_remove(L, 2);
    push_arguments(L, script);
    is_failed = lua_pcall(L, 2, 1, 1) != 0;
    script->output.count = 0;
    if (is_failed) put_failure(L, script); else put_result(L, &script->output);
}
