#include <math.h>

#include "script.h"

/// The library `cmsgpack`: MessagePack (msgpack.org), in the choices that Redis's makes.

enum { DEEPEST = 16, VALUE_WORK = 50 };

// MARK: Packing

/// A mark, then the number's low `size` bytes, the highest first.
static void put(lua_State *L, uint8_t mark, uint64_t value, int size) {
    uint8_t bytes[9] = {mark};
    for (int i = 0; i < size; i++) bytes[1 + i] = (uint8_t)(value >> 8 * (size - 1 - i));
    scratch_put(L, bytes, (size_t)size + 1);
}

static void put_integer(lua_State *L, int64_t value) {
    if (value >= 0) {
        if (value <= 127) put(L, (uint8_t)value, 0, 0);
        else if (value <= UINT8_MAX) put(L, 0xcc, (uint64_t)value, 1);
        else if (value <= UINT16_MAX) put(L, 0xcd, (uint64_t)value, 2);
        else if (value <= UINT32_MAX) put(L, 0xce, (uint64_t)value, 4);
        else put(L, 0xcf, (uint64_t)value, 8);
    } else {
        if (value >= -32) put(L, (uint8_t)value, 0, 0);
        else if (value >= INT8_MIN) put(L, 0xd0, (uint64_t)value, 1);
        else if (value >= INT16_MIN) put(L, 0xd1, (uint64_t)value, 2);
        else if (value >= INT32_MIN) put(L, 0xd2, (uint64_t)value, 4);
        else put(L, 0xd3, (uint64_t)value, 8);
    }
}

static void put_number(lua_State *L, double value) {
    if (value == floor(value) && fabs(value) < 9223372036854775808.0) return put_integer(L, (int64_t)value);
    float narrow = (float)value;
    if ((double)narrow == value) {
        uint32_t bits;
        memcpy(&bits, &narrow, 4);
        put(L, 0xca, bits, 4);
    } else {
        uint64_t bits;
        memcpy(&bits, &value, 8);
        put(L, 0xcb, bits, 8);
    }
}

static void put_head(lua_State *L, size_t count, uint8_t small, size_t limit, uint8_t two, uint8_t four) {
    if (count <= limit) put(L, (uint8_t)(small | count), 0, 0);
    else if (count <= UINT16_MAX) put(L, two, count, 2);
    else put(L, four, count, 4);
}

/// Whether the table on top has the keys 1 to n and no others.
static int is_array(lua_State *L, size_t *count) {
    size_t found = 0;
    double highest = 0;
    for (lua_pushnil(L); lua_next(L, -2); lua_pop(L, 1)) {
        if (lua_type(L, -2) != LUA_TNUMBER) {
            lua_pop(L, 2);
            return 0;
        }
        double key = lua_tonumber(L, -2);
        if (key <= 0 || key != floor(key)) {
            lua_pop(L, 2);
            return 0;
        }
        found++;
        if (key > highest) highest = key;
    }
    *count = found;
    return highest == (double)found;
}

/// Takes it from the stack.
static void pack_value(lua_State *L, int depth) {
    size_t count = 0;
    luaL_checkstack(L, 5, "in function pack");
    charge(VALUE_WORK);
    // Tables may hold themselves: below some depth there are none.
    int type = lua_type(L, -1);
    switch (type == LUA_TTABLE && depth >= DEEPEST ? LUA_TNIL : type) {
    case LUA_TSTRING: {
        const char *text = lua_tolstring(L, -1, &count);
        if (count <= 31) put(L, (uint8_t)(0xa0 | count), 0, 0);
        else if (count <= UINT8_MAX) put(L, 0xd9, count, 1);
        else put_head(L, count, 0, 0, 0xda, 0xdb);
        scratch_put(L, text, count);
        break;
    }
    case LUA_TBOOLEAN: put(L, lua_toboolean(L, -1) ? 0xc3 : 0xc2, 0, 0); break;
    case LUA_TNUMBER: put_number(L, lua_tonumber(L, -1)); break;
    case LUA_TTABLE:
        if (is_array(L, &count)) {
            put_head(L, count, 0x90, 15, 0xdc, 0xdd);
            for (size_t i = 1; i <= count; i++) {
                lua_rawgeti(L, -1, (int)i);
                pack_value(L, depth + 1);
            }
        } else {
            count = 0;
            for (lua_pushnil(L); lua_next(L, -2); lua_pop(L, 1)) count++;
            put_head(L, count, 0x80, 15, 0xde, 0xdf);
            lua_pushnil(L);
            while (lua_next(L, -2)) {
                lua_pushvalue(L, -2);
                pack_value(L, depth + 1);
                pack_value(L, depth + 1);
            }
        }
        break;
    default: put(L, 0xc0, 0, 0);
    }
    lua_pop(L, 1);
}

static int pack(lua_State *L) {
    int count = lua_gettop(L);
    if (count == 0) return luaL_argerror(L, 0, "MessagePack pack needs input.");
    scratch_begin();
    for (int i = 1; i <= count; i++) {
        lua_pushvalue(L, i);
        pack_value(L, 0);
    }
    scratch_push(L);
    return 1;
}

// MARK: Unpacking

typedef struct {
    const uint8_t *at;
    size_t left;
} reader;

static const uint8_t *take(lua_State *L, reader *in, size_t count) {
    if (in->left < count) luaL_error(L, "Missing bytes in input.");
    const uint8_t *at = in->at;
    in->at += count;
    in->left -= count;
    return at;
}

static uint64_t take_number(lua_State *L, reader *in, int size) {
    const uint8_t *at = take(L, in, (size_t)size);
    uint64_t value = 0;
    for (int i = 0; i < size; i++) value = value << 8 | at[i];
    return value;
}

static void unpack_value(lua_State *L, reader *in);

static void unpack_string(lua_State *L, reader *in, uint64_t count) {
    lua_pushlstring(L, (const char *)take(L, in, count), count);
}

static void unpack_array(lua_State *L, reader *in, uint64_t count) {
    lua_newtable(L);
    for (uint64_t i = 1; i <= count; i++) {
        unpack_value(L, in);
        lua_rawseti(L, -2, (int)i);
    }
}

static void unpack_map(lua_State *L, reader *in, uint64_t count) {
    lua_newtable(L);
    while (count-- > 0) {
        unpack_value(L, in);
        if (lua_isnil(L, -1)) luaL_error(L, "Bad data format in input.");
        unpack_value(L, in);
        lua_settable(L, -3);
    }
}

static void unpack_value(lua_State *L, reader *in) {
    // Deep nesting ends here, in an error.
    luaL_checkstack(L, 20, "too many return values at once; use unpack_one or unpack_limit instead.");
    charge(VALUE_WORK);
    uint8_t mark = *take(L, in, 1);
    if (mark <= 0x7f) return lua_pushnumber(L, mark);
    if (mark >= 0xe0) return lua_pushnumber(L, (int8_t)mark);
    if (mark >= 0xa0 && mark <= 0xbf) return unpack_string(L, in, mark & 31);
    if (mark >= 0x90 && mark <= 0x9f) return unpack_array(L, in, mark & 15);
    if (mark <= 0x8f) return unpack_map(L, in, mark & 15);
    switch (mark) {
    case 0xc0: return lua_pushnil(L);
    case 0xc2: return lua_pushboolean(L, 0);
    case 0xc3: return lua_pushboolean(L, 1);
    case 0xca: {
        uint32_t bits = (uint32_t)take_number(L, in, 4);
        float value;
        memcpy(&value, &bits, 4);
        return lua_pushnumber(L, value);
    }
    case 0xcb: {
        uint64_t bits = take_number(L, in, 8);
        double value;
        memcpy(&value, &bits, 8);
        return lua_pushnumber(L, value);
    }
    case 0xcc: return lua_pushnumber(L, (lua_Number)take_number(L, in, 1));
    case 0xcd: return lua_pushnumber(L, (lua_Number)take_number(L, in, 2));
    case 0xce: return lua_pushnumber(L, (lua_Number)take_number(L, in, 4));
    case 0xcf: return lua_pushnumber(L, (lua_Number)take_number(L, in, 8));
    case 0xd0: return lua_pushnumber(L, (int8_t)take_number(L, in, 1));
    case 0xd1: return lua_pushnumber(L, (int16_t)take_number(L, in, 2));
    case 0xd2: return lua_pushnumber(L, (int32_t)take_number(L, in, 4));
    case 0xd3: return lua_pushnumber(L, (lua_Number)(int64_t)take_number(L, in, 8));
    case 0xc4:
    case 0xd9: return unpack_string(L, in, take_number(L, in, 1));
    case 0xc5:
    case 0xda: return unpack_string(L, in, take_number(L, in, 2));
    case 0xc6:
    case 0xdb: return unpack_string(L, in, take_number(L, in, 4));
    case 0xdc: return unpack_array(L, in, take_number(L, in, 2));
    case 0xdd: return unpack_array(L, in, take_number(L, in, 4));
    case 0xde: return unpack_map(L, in, take_number(L, in, 2));
    case 0xdf: return unpack_map(L, in, take_number(L, in, 4));
    default: luaL_error(L, "Bad data format in input.");
    }
}

/// Up to `limit` values from `offset` on, all where it is 0; where one is asked for how many, the next offset comes first.
static int unpack_some(lua_State *L, int limit, int offset, int gives_offset) {
    size_t size;
    const char *text = luaL_checklstring(L, 1, &size);
    if (offset < 0 || limit < 0)
        return luaL_error(L, "Invalid request to unpack with offset of %d and limit of %d.", offset, (int)size);
    if ((size_t)offset > size) return luaL_error(L, "Start offset %d greater than input length %d.", offset, (int)size);
    reader in = {(const uint8_t *)text + offset, size - (size_t)offset};
    lua_settop(L, 1);
    int count = 0;
    while (in.left > 0 && (limit == 0 || count < limit)) {
        unpack_value(L, &in);
        count++;
    }
    if (!gives_offset) return count;
    lua_pushnumber(L, in.left == 0 ? -1 : (lua_Number)(size - in.left));
    lua_insert(L, 2);
    return count + 1;
}

static int unpack(lua_State *L) { return unpack_some(L, 0, 0, 0); }
static int unpack_one(lua_State *L) { return unpack_some(L, 1, luaL_optint(L, 2, 0), 1); }
static int unpack_limit(lua_State *L) { return unpack_some(L, luaL_checkint(L, 2), luaL_optint(L, 3, 0), 1); }

static const luaL_Reg functions[] = {
    {"pack", pack}, {"unpack", unpack}, {"unpack_one", unpack_one}, {"unpack_limit", unpack_limit}, {NULL, NULL},
};

int luaopen_cmsgpack(lua_State *L) {
    luaL_register(L, "cmsgpack", functions);
    return 1;
}
