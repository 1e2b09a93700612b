#include <lua5.1/lualib.h>
#include <math.h>
#include <stdio.h>

#include "arena.h"
#include "script.h"
// Wants Lua's types before it.
#include <lua5.1/lua-cjson.h>

// MARK: redis

/// Texts are as Redis has them.
static void push_error_table(lua_State *L, const char *text) {
    lua_createtable(L, 0, 1);
    lua_pushstring(L, text);
    lua_setfield(L, -2, "err");
}

int fail(lua_State *L, const char *text, int raises) {
    push_error_table(L, text);
    return raises ? lua_error(L) : 1;
}

static int call(lua_State *L, int raises) {
    kintsugi_script *script = running;
    int count = lua_gettop(L);
    if (count == 0) return fail(L, "ERR Please specify at least one argument for this redis lib call", raises);
    script->output.count = 0;
    for (int i = 1; i <= count; i++) {
        char digits[40];
        const char *word = digits;
        size_t size;
        if (lua_type(L, i) == LUA_TNUMBER) {
            size = (size_t)snprintf(digits, sizeof(digits), "%.17g", lua_tonumber(L, i));
        } else if (lua_type(L, i) == LUA_TSTRING) {
            word = lua_tolstring(L, i, &size);
        } else {
            return fail(L, "ERR Lua redis lib command arguments must be strings or integers", raises);
        }
        if (size > UINT32_MAX) return fail(L, "ERR Invalid argument", raises);
        // One string may be given thousands of times.
        if (script->rules >= KINTSUGI_SCRIPT_PORTABLE && script->output.count + size > ARENA_BYTES) {
            lack_memory();
            return fail(L, "ERR the arguments of a script's command may have 64 MiB in all", raises);
        }
        charge((int64_t)size / 4);
        uint32_t length = (uint32_t)size;
        buffer_put(&script->output, &length, 4);
        buffer_put(&script->output, word, size);
    }
    script->output_count = (uint32_t)count;
    script->catches_errors = !raises;
    lua_settop(L, 0);
    leave(KINTSUGI_SCRIPT_CALL);
    push_reply(L, &script->answer, script->version);
    if (!raises || !lua_istable(L, -1)) return 1;
    lua_getfield(L, -1, "err");
    int is_error = !lua_isnil(L, -1);
    lua_pop(L, 1);
    return is_error ? lua_error(L) : 1;
}

static int redis_call(lua_State *L) { return call(L, 1); }
static int redis_pcall(lua_State *L) { return call(L, 0); }

static int redis_sha1hex(lua_State *L) {
    kintsugi_script *script = running;
    if (lua_gettop(L) != 1) return fail(L, "ERR wrong number of arguments", 1);
    size_t size;
    const char *text = lua_tolstring(L, 1, &size);
    charge(text ? (int64_t)size : 0);
    script->output.count = 0;
    buffer_put(&script->output, text, text ? size : 0);
    leave(KINTSUGI_SCRIPT_SHA1);
    lua_pushlstring(L, (const char *)script->answer.bytes, script->answer.count);
    return 1;
}

static int redis_error_reply(lua_State *L) {
    if (lua_gettop(L) != 1 || lua_type(L, 1) != LUA_TSTRING) {
        push_error_table(L, "ERR wrong number or type of arguments");
        return 1;
    }
    const char *text = lua_tostring(L, 1);
    lua_createtable(L, 0, 1);
    if (text[0] == '-') {
        const char *blank = strchr(text, ' ');
        if (blank) lua_pushstring(L, text + 1); else lua_pushfstring(L, "ERR %s", text + 1);
    } else if (strchr(text, ' ')) {
        lua_pushstring(L, text);
    } else {
        lua_pushfstring(L, "ERR %s", text);
    }
    lua_setfield(L, -2, "err");
    return 1;
}

static int redis_status_reply(lua_State *L) {
    if (lua_gettop(L) != 1 || lua_type(L, 1) != LUA_TSTRING) {
        push_error_table(L, "ERR wrong number or type of arguments");
        return 1;
    }
    lua_createtable(L, 0, 1);
    lua_pushvalue(L, 1);
    lua_setfield(L, -2, "ok");
    return 1;
}

/// Every replica runs the script: its log would have each line several times.
static int redis_log(lua_State *L) {
    if (lua_gettop(L) < 2) return fail(L, "ERR redis.log() requires two arguments or more.", 1);
    if (!lua_isnumber(L, 1)) return fail(L, "ERR First argument must be a number (log level).", 1);
    return 0;
}

static int redis_setresp(lua_State *L) {
    if (lua_gettop(L) != 1) return fail(L, "ERR redis.setresp() requires one argument.", 1);
    int version = (int)lua_tonumber(L, 1);
    if (version != 2 && version != 3) return fail(L, "ERR RESP version must be 2 or 3.", 1);
    running->version = version;
    return 0;
}

static int say_true(lua_State *L) {
    lua_pushboolean(L, 1);
    return 1;
}

static int say_nothing(lua_State *L) {
    (void)L;
    return 0;
}

static const luaL_Reg redis[] = {
    {"call", redis_call},
    {"pcall", redis_pcall},
    {"sha1hex", redis_sha1hex},
    {"error_reply", redis_error_reply},
    {"status_reply", redis_status_reply},
    {"setresp", redis_setresp},
    {"set_repl", say_nothing},
    {"replicate_commands", say_true},
    {"acl_check_cmd", say_true},
    {"breakpoint", say_nothing},
    {"debug", say_nothing},
    {NULL, NULL},
};

// MARK: What would differ from one replica to another

/// The generator of `drand48` (POSIX), which Redis has here too.
static uint64_t next_random(void) {
    kintsugi_script *script = running;
    script->random = (script->random * 0x5deece66d + 0xb) & 0xffffffffffff;
    return script->random >> 17;
}

static int math_random(lua_State *L) {
    lua_Number chance = (lua_Number)(next_random() % INT32_MAX) / (lua_Number)INT32_MAX;
    int lower = 1, upper = 0;
    switch (lua_gettop(L)) {
    case 0:
        lua_pushnumber(L, chance);
        return 1;
    case 1: upper = luaL_checkint(L, 1); break;
    case 2:
        lower = luaL_checkint(L, 1);
        upper = luaL_checkint(L, 2);
        break;
    default: return luaL_error(L, "wrong number of arguments");
    }
    luaL_argcheck(L, lower <= upper, lua_gettop(L), "interval is empty");
    lua_pushnumber(L, floor(chance * ((lua_Number)upper - lower + 1)) + lower);
    return 1;
}

static int math_randomseed(lua_State *L) {
    running->random = ((uint64_t)(uint32_t)luaL_checkint(L, 1) << 16) + 0x330e;
    return 0;
}

// MARK: Code that comes while the script runs

static int load_text(lua_State *L, const char *text, size_t size, const char *name) {
    if (size > 0 && text[0] == LUA_SIGNATURE[0]) {
        lua_pushnil(L);
        lua_pushliteral(L, "compiled code is not allowed");
        return 2;
    }
    if (luaL_loadbuffer(L, text, size, name) == 0) return 1;
    lua_pushnil(L);
    lua_insert(L, -2);
    return 2;
}

static int global_loadstring(lua_State *L) {
    size_t size;
    const char *text = luaL_checklstring(L, 1, &size);
    return load_text(L, text, size, luaL_optstring(L, 2, text));
}

/// Of the pieces that a function gives.
static int global_load(lua_State *L) {
    luaL_checktype(L, 1, LUA_TFUNCTION);
    const char *name = luaL_optstring(L, 2, "=(load)");
    lua_settop(L, 2);
    lua_pushliteral(L, "");
    for (;;) {
        lua_pushvalue(L, 1);
        lua_call(L, 0, 1);
        size_t size = 0;
        if (!lua_isnil(L, -1) && !lua_isstring(L, -1)) return luaL_error(L, "reader function must return a string");
        if (!lua_isnil(L, -1)) lua_tolstring(L, -1, &size);
        if (size == 0) break;
        lua_concat(L, 2);
    }
    lua_pop(L, 1);
    size_t size;
    const char *text = lua_tolstring(L, -1, &size);
    return load_text(L, text, size, name);
}

// MARK: What the library does badly

/// Lua's own takes 0 to 2,147,483,647 for no elements, and ends the process.
static int global_unpack(lua_State *L) {
    luaL_checktype(L, 1, LUA_TTABLE);
    int first = luaL_optint(L, 2, 1);
    int last = lua_isnoneornil(L, 3) ? (int)lua_objlen(L, 1) : luaL_checkint(L, 3);
    if (first > last) return 0;
    int64_t count = (int64_t)last - first + 1;
    if (count > 1000000 || !lua_checkstack(L, (int)count)) return luaL_error(L, "too many results to unpack");
    for (int64_t i = first; i <= last; i++) lua_rawgeti(L, 1, (int)i);
    return (int)count;
}

enum { INSERT = 1, REMOVE, JOIN, SORT };

/// The elements in the range that `table.concat` is given, of a table with `length`.
static int64_t joined(lua_State *L, int64_t length) {
    double count = (lua_isnumber(L, 4) ? lua_tonumber(L, 4) : (double)length) - lua_tonumber(L, 3) + 1;
    return count < 0 ? 0 : count < (double)length ? (int64_t)count : length;
}

/// Counts the elements that a call of `table` goes through, which are no steps: `table.insert(t, 1, x)` moves all of `t`.
/// Upvalues: the function, and what it does.
static int counted(lua_State *L) {
    int64_t length = lua_istable(L, 1) ? (int64_t)lua_objlen(L, 1) : 0;
    int64_t what = lua_tointeger(L, lua_upvalueindex(2));
    switch (what) {
    case INSERT:
    case REMOVE:
        // Without a position it is the end.
        if (lua_gettop(L) == (what == INSERT ? 3 : 2)) {
            int64_t moved = length - lua_tointeger(L, 2);
            if (moved > 0) did_work((moved < length ? moved : length) * 20);
        }
        break;
    case JOIN: did_work((is_metered() ? joined(L, length) : length) * 20); break;
    case SORT: did_work(length * 200); break;
    }
    return lua_tocfunction(L, lua_upvalueindex(1))(L);
}

/// In the table at the top.
static void count(lua_State *L, const char *name, int what) {
    lua_getfield(L, -1, name);
    lua_pushinteger(L, what);
    lua_pushcclosure(L, counted, 2);
    lua_setfield(L, -2, name);
}

// MARK: Globals

int error_handler(lua_State *L) {
    lua_Debug where;
    int is_known = lua_getstack(L, 1, &where) && lua_getinfo(L, "Sl", &where);
    if (is_known && where.what[0] == 'C') is_known = lua_getstack(L, 2, &where) && lua_getinfo(L, "Sl", &where);
    if (!lua_istable(L, 1)) {
        const char *text = lua_tostring(L, 1);
        push_error_table(L, lua_pushfstring(L, "ERR %s", text ? text : luaL_typename(L, 1)));
    } else {
        lua_pushvalue(L, 1);
    }
    if (is_known) {
        lua_pushstring(L, where.source);
        lua_setfield(L, -2, "source");
        lua_pushinteger(L, where.currentline);
        lua_setfield(L, -2, "line");
    }
    return 1;
}

static int no_such_global(lua_State *L) {
    return luaL_error(L, "Script attempted to access nonexistent global variable '%s'", lua_tostring(L, 2));
}

static int no_new_field(lua_State *L) { return luaL_error(L, "Attempt to modify a readonly table"); }

void protect(lua_State *L, int is_global) {
    lua_createtable(L, 0, 3);
    if (is_global) {
        lua_pushcfunction(L, no_such_global);
        lua_setfield(L, -2, "__index");
    }
    lua_pushcfunction(L, no_new_field);
    lua_setfield(L, -2, "__newindex");
    lua_pushboolean(L, 0);
    lua_setfield(L, -2, "__metatable");
    lua_setmetatable(L, -2);
}

static void open(lua_State *L, lua_CFunction function, const char *name) {
    lua_pushcfunction(L, function);
    lua_pushstring(L, name);
    lua_call(L, 1, 1);
    lua_settop(L, 0);
}

static void number(lua_State *L, const char *name, int value) {
    lua_pushinteger(L, value);
    lua_setfield(L, -2, name);
}

void set_constants(lua_State *L) {
    lua_pushcfunction(L, redis_log);
    lua_setfield(L, -2, "log");
    number(L, "LOG_DEBUG", 0);
    number(L, "LOG_VERBOSE", 1);
    number(L, "LOG_NOTICE", 2);
    number(L, "LOG_WARNING", 3);
    lua_pushliteral(L, "7.0.15");
    lua_setfield(L, -2, "REDIS_VERSION");
    number(L, "REDIS_VERSION_NUM", 0x0007000f);
}

void open_libraries(lua_State *L) {
    open(L, luaopen_base, "");
    open(L, luaopen_table, LUA_TABLIBNAME);
    open(L, luaopen_string, LUA_STRLIBNAME);
    luaL_register(L, LUA_STRLIBNAME, pattern_functions);
    lua_settop(L, 0);
    open(L, luaopen_math, LUA_MATHLIBNAME);
    lua_pushcfunction(L, luaopen_cjson);
    lua_call(L, 0, 1);
    // It would keep a buffer outside the arena.
    lua_getfield(L, -1, "encode_keep_buffer");
    lua_pushboolean(L, 0);
    lua_call(L, 1, 0);
    lua_pushcfunction(L, say_nothing);
    lua_setfield(L, -2, "encode_keep_buffer");
    lua_setglobal(L, "cjson");
    open(L, luaopen_bit, "bit");
    open(L, luaopen_struct, "struct");
    open(L, luaopen_cmsgpack, "cmsgpack");

    luaL_register(L, "redis", redis);
    set_constants(L);
    number(L, "REPL_NONE", 0);
    number(L, "REPL_AOF", 1);
    number(L, "REPL_SLAVE", 2);
    number(L, "REPL_REPLICA", 2);
    number(L, "REPL_ALL", 3);
    lua_settop(L, 0);

    static const char *const gone[] = {"dofile", "loadfile", "print", "newproxy", "module", "require", "package",
                                       "getfenv", "setfenv", "os", "io", "debug"};
    for (size_t i = 0; i < sizeof(gone) / sizeof(gone[0]); i++) {
        lua_pushnil(L);
        lua_setglobal(L, gone[i]);
    }
    lua_pushcfunction(L, global_load);
    lua_setglobal(L, "load");
    lua_pushcfunction(L, global_loadstring);
    lua_setglobal(L, "loadstring");
    lua_pushcfunction(L, global_unpack);
    lua_setglobal(L, "unpack");
    lua_getglobal(L, "table");
    count(L, "insert", INSERT);
    count(L, "remove", REMOVE);
    count(L, "concat", JOIN);
    count(L, "sort", SORT);
    lua_getglobal(L, "math");
    lua_pushcfunction(L, math_random);
    lua_setfield(L, -2, "random");
    lua_pushcfunction(L, math_randomseed);
    lua_setfield(L, -2, "randomseed");
    lua_settop(L, 0);

    static const char *const tables[] = {"redis", "string", "table", "math", "cjson", "cmsgpack", "bit", "struct",
                                         "coroutine"};
    for (size_t i = 0; i < sizeof(tables) / sizeof(tables[0]); i++) {
        lua_getglobal(L, tables[i]);
        protect(L, 0);
        lua_settop(L, 0);
    }
    lua_pushvalue(L, LUA_GLOBALSINDEX);
    protect(L, 1);
    lua_settop(L, 0);
    open_functions(L);
    lua_settop(L, 0);
}
