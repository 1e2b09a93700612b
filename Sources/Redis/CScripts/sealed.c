#include "script.h"

// Tables that no script changes, as Redis has them by a change to Lua itself. Here such a table is empty, and its metatable leads
// to another one with what was in it; the functions that would look past a metatable are told.

static const char refusal[] = "Attempt to modify a readonly table";

static int refuse(lua_State *L) { return luaL_error(L, refusal); }

int push_contents(lua_State *L, int at) {
    if (!lua_istable(L, at) || !lua_getmetatable(L, at)) return 0;
    lua_pushliteral(L, "__newindex");
    lua_rawget(L, -2);
    if (lua_tocfunction(L, -1) != refuse) {
        lua_pop(L, 2);
        return 0;
    }
    lua_pushliteral(L, "__index");
    lua_rawget(L, -3);
    lua_replace(L, -3);
    lua_pop(L, 1);
    return 1;
}

/// Upvalues: what the function has as its own first one (`pairs` has `next` there), the function, whether it writes.
static int seeing_through(lua_State *L) {
    if (push_contents(L, 1)) {
        if (lua_toboolean(L, lua_upvalueindex(3))) return refuse(L);
        lua_replace(L, 1);
    }
    return lua_tocfunction(L, lua_upvalueindex(2))(L);
}

static void see_through(lua_State *L, const char *name, int writes) {
    lua_getglobal(L, name);
    if (!lua_getupvalue(L, -1, 1)) lua_pushnil(L);
    lua_insert(L, -2);
    lua_pushboolean(L, writes);
    lua_pushcclosure(L, seeing_through, 3);
    lua_setglobal(L, name);
}

/// The table on top, which stays there. What `getmetatable` gives for it is at 1.
static void seal(lua_State *L) {
    int table = lua_gettop(L), metatable = table + 1, contents = table + 2;
    lua_createtable(L, 0, 3);
    lua_newtable(L);
    for (lua_pushnil(L); lua_next(L, table);) {
        lua_pushvalue(L, -2);
        lua_insert(L, -2);
        lua_rawset(L, contents);
        lua_pushvalue(L, -1);
        lua_pushnil(L);
        lua_rawset(L, table);
    }
    // What is not there is answered as before.
    if (lua_getmetatable(L, table)) lua_setmetatable(L, contents);
    lua_setfield(L, metatable, "__index");
    lua_pushcfunction(L, refuse);
    lua_setfield(L, metatable, "__newindex");
    lua_pushvalue(L, 1);
    lua_setfield(L, metatable, "__metatable");
    lua_setmetatable(L, table);
}

void seal_libraries(lua_State *L) {
    see_through(L, "pairs", 0);
    see_through(L, "next", 0);
    see_through(L, "rawget", 0);
    see_through(L, "rawset", 1);
    see_through(L, "setmetatable", 1);
    lua_newtable(L);
    seal(L);
    static const char *const tables[] = {"redis", "string", "table", "math", "cjson", "cmsgpack", "bit", "struct",
                                         "coroutine", "_G"};
    for (size_t i = 0; i < sizeof(tables) / sizeof(tables[0]); i++) {
        lua_getglobal(L, tables[i]);
        seal(L);
        lua_pop(L, 1);
    }
    lua_settop(L, 0);
}
