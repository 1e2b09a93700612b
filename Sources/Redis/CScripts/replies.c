#include <math.h>
#include <stdio.h>

#include "script.h"

// MARK: From a command to Lua

/// A head line of a reply, and the bytes after it.
static const uint8_t *line(const uint8_t *at, const uint8_t *end, const uint8_t **next) {
    const uint8_t *stop = at;
    while (stop + 1 < end && !(stop[0] == '\r' && stop[1] == '\n')) stop++;
    *next = stop + 2 < end ? stop + 2 : end;
    return stop;
}

static long long number(const uint8_t *at) { return strtoll((const char *)at, NULL, 10); }

static void field(lua_State *L, const char *name, const uint8_t *at, const uint8_t *stop) {
    lua_createtable(L, 0, 1);
    lua_pushlstring(L, (const char *)at, (size_t)(stop - at));
    lua_setfield(L, -2, name);
}

static const uint8_t *push_element(lua_State *L, const uint8_t *at, const uint8_t *end, int version);

/// What has another form in each protocol (`ReplyBuffer`): `P`, pairs that are flat in RESP2; and `M`, keys with what belongs to
/// each, which are a map in RESP3. A line stands before each of them.
static const uint8_t *push_pairs(
    lua_State *L, const uint8_t *next, const uint8_t *end, int version, uint8_t kind, int count) {
    int is_map = kind == 'M' && version == 3;
    int is_flat = kind == 'P' && version == 2;
    if (is_map) lua_createtable(L, 0, 1);
    lua_createtable(L, is_map ? 0 : is_flat ? 2 * count : count, is_map ? count : 0);
    for (int i = 1; i <= count; i++) {
        line(next, end, &next);
        if (!is_map && !is_flat) lua_createtable(L, 2, 0);
        for (int part = 1; part <= 2; part++) {
            next = push_element(L, next, end, version);
            if (!is_map) lua_rawseti(L, -2, is_flat ? 2 * (i - 1) + part : part);
        }
        if (is_map) lua_rawset(L, -3); else if (!is_flat) lua_rawseti(L, -2, i);
    }
    if (is_map) lua_setfield(L, -2, "map");
    return next;
}

/// Pushes the element at `at`; where the next begins.
static const uint8_t *push_element(lua_State *L, const uint8_t *at, const uint8_t *end, int version) {
    const uint8_t *next;
    const uint8_t *stop = line(at, end, &next);
    luaL_checkstack(L, 6, "reached lua stack limit");
    uint8_t kind = *at++;
    long long count = 0;
    switch (kind) {
    case '+': field(L, "ok", at, stop); return next;
    case '-': field(L, "err", at, stop); return next;
    case ':': lua_pushnumber(L, (lua_Number)number(at)); return next;
    case '#':
        if (version == 3) lua_pushboolean(L, *at == 't'); else lua_pushnumber(L, *at == 't');
        return next;
    case ',':
        if (version == 2) {
            lua_pushlstring(L, (const char *)at, (size_t)(stop - at));
            return next;
        }
        lua_createtable(L, 0, 1);
        lua_pushnumber(L, strtod((const char *)at, NULL));
        lua_setfield(L, -2, "double");
        return next;
    case '$':
    case '=':
        count = number(at);
        if (count < 0) break;
        if (kind == '$') {
            lua_pushlstring(L, (const char *)next, (size_t)count);
        } else if (version == 2) {
            lua_pushlstring(L, (const char *)next + 4, (size_t)count - 4);
        } else {
            lua_createtable(L, 0, 1);
            lua_createtable(L, 0, 2);
            lua_pushlstring(L, (const char *)next, 3);
            lua_setfield(L, -2, "format");
            lua_pushlstring(L, (const char *)next + 4, (size_t)count - 4);
            lua_setfield(L, -2, "string");
            lua_setfield(L, -2, "verbatim_string");
        }
        return next + count + 2;
    case 'P':
    case 'M': return push_pairs(L, next, end, version, kind, (int)number(at));
    case '*':
    case '~':
    case '%':
    case '>':
        count = number(at);
        if (count < 0) break;
        if (kind == '*' || kind == '>' || version == 2) {
            if (kind == '%') count *= 2;
            lua_createtable(L, (int)count, 0);
            for (int i = 1; i <= count; i++) {
                next = push_element(L, next, end, version);
                lua_rawseti(L, -2, i);
            }
            return next;
        }
        lua_createtable(L, 0, 1);
        lua_createtable(L, 0, (int)count);
        for (int i = 0; i < count; i++) {
            next = push_element(L, next, end, version);
            if (kind == '%') next = push_element(L, next, end, version); else lua_pushboolean(L, 1);
            lua_rawset(L, -3);
        }
        lua_setfield(L, -2, kind == '%' ? "map" : "set");
        return next;
    default: break;
    }
    if (version == 3) lua_pushnil(L); else lua_pushboolean(L, 0);
    return next;
}

void push_reply(lua_State *L, const buffer *reply, int version) {
    push_element(L, reply->bytes, reply->bytes + reply->count, version);
}

// MARK: From Lua to the client

enum { DEEPEST = 100, VALUE_WORK = 100, VISIT_WORK = 10 };

/// Tables that hold each other, or one table many times, make a reply without an end.
static int is_full(const buffer *out) {
    if (out->count <= KINTSUGI_SCRIPT_MOST_REPLY_BYTES) return 0;
    return !is_undoable() || out->count > KINTSUGI_SCRIPT_MOST_UNDOABLE_REPLY_BYTES;
}

static void put_line(buffer *out, char kind, const char *text, size_t count) {
    buffer_put(out, &kind, 1);
    size_t start = out->count;
    buffer_put(out, text, count);
    for (size_t i = start; i < out->count; i++) {
        if (out->bytes[i] == '\r' || out->bytes[i] == '\n') out->bytes[i] = ' ';
    }
    buffer_put(out, "\r\n", 2);
}

void put_error(buffer *out, const char *text, size_t count) {
    while (count > 0 && (text[count - 1] == '\n' || text[count - 1] == '\r')) count--;
    put_line(out, '-', text, count);
}

static void put_number(buffer *out, char kind, long long value) {
    char text[32];
    put_line(out, kind, text, (size_t)snprintf(text, sizeof(text), "%lld", value));
}

static void put_string(buffer *out, const char *text, size_t count) {
    put_number(out, '$', (long long)count);
    buffer_put(out, text, count);
    buffer_put(out, "\r\n", 2);
}

/// What does not fit gives the least integer, as on x86, on every machine.
static long long integer(double value) {
    return value >= -9223372036854775808.0 && value < 9223372036854775808.0 ? (long long)value : INT64_MIN;
}

static void put_value(lua_State *L, buffer *out, int depth);

/// A field of the table on top, on top; or nothing and false.
static int get(lua_State *L, const char *name, int type) {
    lua_pushstring(L, name);
    lua_rawget(L, -2);
    if (lua_type(L, -1) == type) return 1;
    lua_pop(L, 1);
    return 0;
}

static void put_pairs(lua_State *L, buffer *out, int depth, int is_map) {
    long long count = 0;
    for (lua_pushnil(L); lua_next(L, -2); lua_pop(L, 1)) count++;
    charge(count * VISIT_WORK);
    put_number(out, is_map ? '%' : '~', count);
    lua_pushnil(L);
    while (lua_next(L, -2)) {
        if (is_full(out)) return lua_pop(L, 2);
        lua_pushvalue(L, -2);
        put_value(L, out, depth + 1);
        if (is_map) put_value(L, out, depth + 1); else lua_pop(L, 1);
    }
}

static void put_table(lua_State *L, buffer *out, int depth) {
    size_t size;
    const char *text;
    if (get(L, "err", LUA_TSTRING)) {
        text = lua_tolstring(L, -1, &size);
        put_error(out, text, size);
        lua_pop(L, 1);
    } else if (get(L, "ok", LUA_TSTRING)) {
        text = lua_tolstring(L, -1, &size);
        put_line(out, '+', text, size);
        lua_pop(L, 1);
    } else if (get(L, "double", LUA_TNUMBER)) {
        char digits[40];
        put_line(out, ',', digits, (size_t)snprintf(digits, sizeof(digits), "%.17g", lua_tonumber(L, -1)));
        lua_pop(L, 1);
    } else if (get(L, "map", LUA_TTABLE)) {
        put_pairs(L, out, depth, 1);
        lua_pop(L, 1);
    } else if (get(L, "set", LUA_TTABLE)) {
        put_pairs(L, out, depth, 0);
        lua_pop(L, 1);
    } else {
        int count = 0;
        for (lua_rawgeti(L, -1, 1); !lua_isnil(L, -1); lua_rawgeti(L, -1, ++count + 1)) lua_pop(L, 1);
        lua_pop(L, 1);
        charge((int64_t)count * VISIT_WORK);
        put_number(out, '*', count);
        for (int i = 1; i <= count && !is_full(out); i++) {
            lua_rawgeti(L, -1, i);
            put_value(L, out, depth + 1);
        }
    }
}

/// Takes it from the stack.
static void put_value(lua_State *L, buffer *out, int depth) {
    size_t size;
    if (is_full(out)) return lua_pop(L, 1);
    charge(VALUE_WORK);
    if (depth > DEEPEST || !lua_checkstack(L, 8)) {
        const char *text = "ERR reached lua stack limit";
        put_error(out, text, strlen(text));
        lua_pop(L, 1);
        return;
    }
    switch (lua_type(L, -1)) {
    case LUA_TSTRING: {
        const char *text = lua_tolstring(L, -1, &size);
        put_string(out, text, size);
        break;
    }
    case LUA_TNUMBER: put_number(out, ':', integer(lua_tonumber(L, -1))); break;
    case LUA_TBOOLEAN:
        if (running->version == 3) {
            buffer_text(out, lua_toboolean(L, -1) ? "#t\r\n" : "#f\r\n");
        } else {
            buffer_text(out, lua_toboolean(L, -1) ? ":1\r\n" : "_\r\n");
        }
        break;
    case LUA_TTABLE: put_table(L, out, depth); break;
    default: buffer_text(out, "_\r\n");
    }
    lua_pop(L, 1);
}

void put_result(lua_State *L, buffer *out) {
    out->count = 0;
    put_value(L, out, 0);
}
