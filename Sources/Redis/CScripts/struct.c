#include <ctype.h>
#include <limits.h>

#include "script.h"

/// The library `struct`: values as the bytes of a C structure. A format is `<` or `>` for the order of bytes, `!n` for the
/// alignment, `x` a zero byte, `b h l i` signed and `B H L I` unsigned numbers (`i` and `I` with their size), `T` a size, `f d`
/// floats, `s` a string with its zero byte, `cn` n characters (`c0`: as many as the value before says).

typedef struct {
    const char *at;
    int is_little;
    size_t alignment;
} format;

typedef struct {
    char kind;
    size_t size;
    size_t padding;
} item;

static size_t digits(lua_State *L, format *f, size_t otherwise) {
    if (!isdigit((unsigned char)*f->at)) return otherwise;
    size_t value = 0;
    while (isdigit((unsigned char)*f->at)) {
        if (value > INT_MAX / 10 - 9) luaL_error(L, "integral size overflow");
        value = value * 10 + (size_t)(*f->at++ - '0');
    }
    return value;
}

/// The next item; false at the end.
static int next(lua_State *L, format *f, size_t position, item *out) {
    for (;;) {
        char kind = *f->at;
        if (!kind) return 0;
        f->at++;
        size_t size;
        switch (kind) {
        case ' ': continue;
        case '<': f->is_little = 1; continue;
        case '>': f->is_little = 0; continue;
        case '!':
            f->alignment = digits(L, f, 8);
            if (f->alignment == 0 || (f->alignment & (f->alignment - 1)))
                luaL_error(L, "alignment is not a power of 2");
            continue;
        case 'b': case 'B': case 'x': size = 1; break;
        case 'h': case 'H': size = 2; break;
        case 'l': case 'L': case 'T': case 'd': size = 8; break;
        case 'f': size = 4; break;
        case 'i': case 'I':
            size = digits(L, f, 4);
            if (size > 8 || size == 0) luaL_error(L, "integral size %d is larger than limit of %d", (int)size, 8);
            break;
        case 'c': size = digits(L, f, 1); break;
        case 's': size = 0; break;
        default: return luaL_error(L, "invalid format option '%c'", kind);
        }
        out->kind = kind;
        out->size = size;
        out->padding = 0;
        if (size > 1 && kind != 'c') {
            size_t step = size < f->alignment ? size : f->alignment;
            out->padding = (step - (position & (step - 1))) & (step - 1);
        }
        return 1;
    }
}

static format begin(lua_State *L) { return (format){luaL_checkstring(L, 1), 1, 1}; }

static void put_bytes(lua_State *L, uint64_t value, size_t size, int is_little) {
    for (size_t i = 0; i < size; i++) {
        uint8_t byte = (uint8_t)(value >> 8 * (is_little ? i : size - 1 - i));
        scratch_put(L, &byte, 1);
    }
}

static uint64_t bytes_at(const char *at, size_t size, int is_little) {
    uint64_t value = 0;
    for (size_t i = 0; i < size; i++) value = value << 8 | (uint8_t)at[is_little ? size - 1 - i : i];
    return value;
}

static int pack(lua_State *L) {
    format f = begin(L);
    scratch_begin();
    item it;
    int argument = 2;
    while (next(L, &f, running->scratch.count, &it)) {
        put_bytes(L, 0, it.padding, 1);
        switch (it.kind) {
        case 'x': put_bytes(L, 0, 1, 1); break;
        case 'f': case 'd': {
            double number = luaL_checknumber(L, argument++);
            float narrow = (float)number;
            uint64_t value = 0;
            if (it.kind == 'f') memcpy(&value, &narrow, 4); else memcpy(&value, &number, 8);
            put_bytes(L, value, it.size, f.is_little);
            break;
        }
        case 's': case 'c': {
            size_t size;
            const char *text = luaL_checklstring(L, argument++, &size);
            if (it.size == 0) it.size = size;
            luaL_argcheck(L, size >= it.size, argument - 1, "string too short");
            scratch_put(L, text, it.size);
            if (it.kind == 's') put_bytes(L, 0, 1, 1);
            break;
        }
        default: {
            double number = luaL_checknumber(L, argument++);
            // What does not fit gives the least integer, as on x86, on every machine.
            int fits = number >= -0x1p63 && number < 0x1p64;
            uint64_t value = !fits ? 1ull << 63 : number < 0 ? (uint64_t)(int64_t)number : (uint64_t)number;
            put_bytes(L, value, it.size, f.is_little);
        }
        }
    }
    scratch_push(L);
    return 1;
}

static int unpack(lua_State *L) {
    format f = begin(L);
    size_t size;
    const char *data = luaL_checklstring(L, 2, &size);
    int first = luaL_optint(L, 3, 1);
    luaL_argcheck(L, first > 0, 3, "offset must be 1 or greater");
    size_t position = (size_t)first - 1;
    lua_settop(L, 2);
    int count = 0;
    item it;
    while (next(L, &f, position, &it)) {
        luaL_argcheck(L, position <= size && it.padding + it.size <= size - position, 2, "data string too short");
        position += it.padding;
        luaL_checkstack(L, 2, "too many results");
        const char *at = data + position;
        switch (it.kind) {
        case 'x': break;
        case 'f': case 'd': {
            uint64_t value = bytes_at(at, it.size, f.is_little);
            float narrow;
            double number;
            memcpy(&narrow, &value, 4);
            memcpy(&number, &value, 8);
            lua_pushnumber(L, it.kind == 'f' ? narrow : number);
            count++;
            break;
        }
        case 'c':
            if (it.size == 0) {
                if (count == 0 || !lua_isnumber(L, -1)) return luaL_error(L, "format 'c0' needs a previous size");
                double given = lua_tonumber(L, -1);
                lua_pop(L, 1);
                count--;
                luaL_argcheck(L, given >= 0 && given <= (double)(size - position), 2, "data string too short");
                it.size = (size_t)given;
            }
            lua_pushlstring(L, at, it.size);
            count++;
            break;
        case 's': {
            const char *end = memchr(at, 0, size - position);
            if (!end) return luaL_error(L, "unfinished string in data");
            it.size = (size_t)(end - at) + 1;
            lua_pushlstring(L, at, it.size - 1);
            count++;
            break;
        }
        default: {
            uint64_t value = bytes_at(at, it.size, f.is_little);
            if (islower((unsigned char)it.kind)) {
                int shift = 64 - 8 * (int)it.size;
                lua_pushnumber(L, (lua_Number)((int64_t)(value << shift) >> shift));
            } else {
                lua_pushnumber(L, (lua_Number)value);
            }
            count++;
        }
        }
        position += it.size;
    }
    lua_pushnumber(L, (lua_Number)position + 1);
    return count + 1;
}

static int size(lua_State *L) {
    format f = begin(L);
    size_t position = 0;
    item it;
    while (next(L, &f, position, &it)) {
        if (it.kind == 's') return luaL_argerror(L, 1, "variable-size format in 'struct.size'");
        if (it.kind == 'c' && it.size == 0) return luaL_argerror(L, 1, "variable-length format in 'struct.size'");
        position += it.padding + it.size;
    }
    lua_pushinteger(L, (lua_Integer)position);
    return 1;
}

static const luaL_Reg functions[] = {{"pack", pack}, {"unpack", unpack}, {"size", size}, {NULL, NULL}};

int luaopen_struct(lua_State *L) {
    luaL_register(L, "struct", functions);
    return 1;
}
