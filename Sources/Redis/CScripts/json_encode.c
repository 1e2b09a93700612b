#include <limits.h>
#include <math.h>
#include <stdio.h>

#include "json.h"

static void put(lua_State *L, const char *text) { scratch_put(L, text, strlen(text)); }

static void refuse(lua_State *L, int at, const char *reason) {
    luaL_error(L, "Cannot serialise %s: %s", luaL_typename(L, at), reason);
}

static void put_string(lua_State *L, int at) {
    static const char special[] = "\"\\/\b\f\n\r\t", letters[] = "\"\\/bfnrt";
    size_t size, plain = 0;
    const char *text = lua_tolstring(L, at, &size);
    charge((int64_t)size);
    put(L, "\"");
    for (size_t i = 0; i < size; i++) {
        uint8_t byte = (uint8_t)text[i];
        if (byte >= 0x20 && byte != 0x7f && byte != '"' && byte != '\\' && byte != '/') continue;
        scratch_put(L, text + plain, i - plain);
        plain = i + 1;
        const char *found = memchr(special, byte, sizeof(special) - 1);
        char escape[] = {'\\', 'u', '0', '0', (char)('0' + (byte >> 4)), "0123456789abcdef"[byte & 15]};
        if (found) escape[1] = letters[found - special];
        scratch_put(L, escape, found ? 2 : sizeof(escape));
        charge(10);
    }
    scratch_put(L, text + plain, size - plain);
    put(L, "\"");
}

static void put_number(lua_State *L, const json_options *options, int at) {
    double number = lua_tonumber(L, at);
    if (!isfinite(number)) {
        if (options->encode_invalid == INVALID_REFUSED) refuse(L, at, "must not be NaN or Inf");
        if (options->encode_invalid == INVALID_AS_NULL) return put(L, "null");
        if (isnan(number)) return put(L, "nan");
    }
    char digits[32];
    snprintf(digits, sizeof(digits), "%.*g", options->precision, number);
    charge(4 * JSON_VALUE_WORK);
    put(L, digits);
}

/// Of the table on top, where it is written as an array; else 0.
static int array_length(lua_State *L, const json_options *options) {
    int64_t highest = 0, count = 0;
    for (lua_pushnil(L); lua_next(L, -2); lua_pop(L, 1)) {
        double key = lua_type(L, -2) == LUA_TNUMBER ? lua_tonumber(L, -2) : 0;
        if (key < 1 || key > INT_MAX || key != floor(key)) {
            lua_pop(L, 2);
            return 0;
        }
        if (key > highest) highest = (int64_t)key;
        count++;
        charge(10);
    }
    if (options->sparse_ratio == 0 || highest <= count * options->sparse_ratio || highest <= options->sparse_safe) {
        return (int)highest;
    }
    if (!options->converts_sparse) refuse(L, -1, "excessively sparse array");
    return 0;
}

static void put_value(lua_State *L, const json_options *options, int depth);

static void put_table(lua_State *L, const json_options *options, int depth) {
    if (depth > options->encode_depth || !lua_checkstack(L, 3)) {
        luaL_error(L, "Cannot serialise, excessive nesting (%d)", depth);
    }
    int length = array_length(L, options);
    put(L, length > 0 ? "[" : "{");
    for (int i = 0; i < length; i++) {
        if (i > 0) put(L, ",");
        lua_rawgeti(L, -1, i + 1);
        put_value(L, options, depth);
    }
    if (length > 0) return put(L, "]");
    lua_pushnil(L);
    for (int is_first = 1; lua_next(L, -2); is_first = 0) {
        if (!is_first) put(L, ",");
        if (lua_type(L, -2) == LUA_TSTRING) {
            put_string(L, -2);
        } else {
            if (lua_type(L, -2) != LUA_TNUMBER) refuse(L, -2, "table key must be a number or string");
            put(L, "\"");
            put_number(L, options, -2);
            put(L, "\"");
        }
        put(L, ":");
        put_value(L, options, depth);
    }
    put(L, "}");
}

/// Takes it from the stack.
static void put_value(lua_State *L, const json_options *options, int depth) {
    charge(JSON_VALUE_WORK);
    switch (lua_type(L, -1)) {
    case LUA_TSTRING: put_string(L, -1); break;
    case LUA_TNUMBER: put_number(L, options, -1); break;
    case LUA_TBOOLEAN: put(L, lua_toboolean(L, -1) ? "true" : "false"); break;
    case LUA_TTABLE: put_table(L, options, depth + 1); break;
    case LUA_TNIL:
    // The only one that a script can have is `cjson.null`.
    case LUA_TLIGHTUSERDATA: put(L, "null"); break;
    default: refuse(L, -1, "type not supported");
    }
    lua_pop(L, 1);
}

int json_encode(lua_State *L) {
    luaL_argcheck(L, lua_gettop(L) == 1, 1, "expected 1 argument");
    scratch_begin();
    put_value(L, options_of(L), 0);
    scratch_push(L);
    return 1;
}
