#include "json.h"

#include <limits.h>

// The table `cjson`, and the functions that read and set its options.

static json_options *with_arguments(lua_State *L, int most) {
    luaL_argcheck(L, lua_gettop(L) <= most, most + 1, "found too many arguments");
    lua_settop(L, most);
    return options_of(L);
}

/// Sets the option where the argument is given, and pushes its value.
static int integer_option(lua_State *L, int argument, int *option, int least, int most) {
    if (!lua_isnil(L, argument)) {
        lua_Integer value = luaL_checkinteger(L, argument);
        if (value < least || value > most) {
            luaL_argerror(L, 1, lua_pushfstring(L, "expected integer between %d and %d", least, most));
        }
        *option = (int)value;
    }
    lua_pushinteger(L, *option);
    return 1;
}

/// The same for a choice, whose first two may be given as booleans.
static int choice_option(lua_State *L, int *option, const char *const choices[]) {
    if (lua_isboolean(L, 1)) *option = lua_toboolean(L, 1);
    else if (!lua_isnil(L, 1)) *option = luaL_checkoption(L, 1, NULL, choices);
    if (*option <= 1) lua_pushboolean(L, *option); else lua_pushstring(L, choices[*option]);
    return 1;
}

static const char *const off_on[] = {"off", "on", NULL};
static const char *const off_on_null[] = {"off", "on", "null", NULL};

static int sparse_array(lua_State *L) {
    json_options *options = with_arguments(L, 3);
    choice_option(L, &options->converts_sparse, off_on);
    integer_option(L, 2, &options->sparse_ratio, 0, INT_MAX);
    integer_option(L, 3, &options->sparse_safe, 0, INT_MAX);
    return 3;
}

static int encode_depth(lua_State *L) { return integer_option(L, 1, &with_arguments(L, 1)->encode_depth, 1, INT_MAX); }
static int decode_depth(lua_State *L) { return integer_option(L, 1, &with_arguments(L, 1)->decode_depth, 1, INT_MAX); }
static int precision(lua_State *L) { return integer_option(L, 1, &with_arguments(L, 1)->precision, 1, 14); }
static int encode_invalid(lua_State *L) { return choice_option(L, &with_arguments(L, 1)->encode_invalid, off_on_null); }
static int decode_invalid(lua_State *L) { return choice_option(L, &with_arguments(L, 1)->decode_invalid, off_on); }

/// The buffer is the script's in any case.
static int keep_buffer(lua_State *L) {
    (void)L;
    return 0;
}

static int new_library(lua_State *L) {
    lua_newtable(L);
    set_json(L);
    return 1;
}

static const luaL_Reg functions[] = {
    {"encode", json_encode},
    {"decode", json_decode},
    {"encode_sparse_array", sparse_array},
    {"encode_max_depth", encode_depth},
    {"decode_max_depth", decode_depth},
    {"encode_number_precision", precision},
    {"encode_keep_buffer", keep_buffer},
    {"encode_invalid_numbers", encode_invalid},
    {"decode_invalid_numbers", decode_invalid},
    {"new", new_library},
    {NULL, NULL},
};

void set_json(lua_State *L) {
    json_options *options = lua_newuserdata(L, sizeof(json_options));
    *options = (json_options){
        .sparse_ratio = 2, .sparse_safe = 10, .encode_depth = 1000, .decode_depth = 1000, .precision = 14,
        .decode_invalid = 1,
    };
    for (const luaL_Reg *entry = functions; entry->name; entry++) {
        lua_pushvalue(L, -1);
        lua_pushcclosure(L, entry->func, 1);
        lua_setfield(L, -3, entry->name);
    }
    lua_pop(L, 1);
    lua_pushlightuserdata(L, NULL);
    lua_setfield(L, -2, "null");
    lua_pushliteral(L, "cjson");
    lua_setfield(L, -2, "_NAME");
    lua_pushliteral(L, "2.1.0");
    lua_setfield(L, -2, "_VERSION");
}
