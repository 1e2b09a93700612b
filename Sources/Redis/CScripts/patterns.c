#define _GNU_SOURCE
#include "script.h"

/// `find`, `match`, `gmatch` and `gsub` of Lua 5.1, in place of the library's own, which try every way in which a pattern may fit:
/// `string.find(string.rep('a', 3000), string.rep('a-', 10) .. 'b')` does not end before the sun does, and a pattern of 100,000
/// items ends the process with its stack. As every replica runs every script, and runs it again after a restart, one line
/// would end a cluster for good. Here each try is work, and depth has a limit.

enum { MOST_CAPTURES = 32, MOST_DEPTH = 1000, COUNTED_TRIES = 256, TRY_WORK = 20 };
enum { UNFINISHED = -1, POSITION = -2 };

typedef struct {
    lua_State *L;
    const char *text;
    const char *end;
    int depth;
    int tries;
    int count;
    struct {
        const char *start;
        ptrdiff_t length;
    } captures[MOST_CAPTURES];
} matcher;

static const char *match(matcher *m, const char *at, const char *pattern);

static void tried(matcher *m) {
    if (++m->tries < COUNTED_TRIES) return;
    m->tries = 0;
    did_work(COUNTED_TRIES * TRY_WORK);
}

// MARK: One character. By the letters of ASCII: a locale is a machine's own.

static int is_between(int c, int low, int high) { return c >= low && c <= high; }
static int is_lower(int c) { return is_between(c, 'a', 'z'); }
static int is_upper(int c) { return is_between(c, 'A', 'Z'); }
static int is_digit(int c) { return is_between(c, '0', '9'); }
static int is_letter(int c) { return is_lower(c) || is_upper(c); }
static int is_printed(int c) { return is_between(c, '!', '~'); }

static int is_of_class(int c, int class) {
    int result;
    switch (is_upper(class) ? class + 32 : class) {
    case 'a': result = is_letter(c); break;
    case 'c': result = c < 32 || c == 127; break;
    case 'd': result = is_digit(c); break;
    case 'l': result = is_lower(c); break;
    case 'p': result = is_printed(c) && !is_letter(c) && !is_digit(c); break;
    case 's': result = c == ' ' || is_between(c, '\t', '\r'); break;
    case 'u': result = is_upper(c); break;
    case 'w': result = is_letter(c) || is_digit(c); break;
    case 'x': result = is_digit(c) || is_between(c, 'a', 'f') || is_between(c, 'A', 'F'); break;
    case 'z': result = c == 0; break;
    default: return class == c;
    }
    return is_upper(class) ? !result : result;
}

/// `set` is at its `[`, `last` at its `]`.
static int is_in_set(int c, const char *set, const char *last) {
    int is_wanted = 1;
    const char *at = set + 1;
    if (*at == '^') {
        is_wanted = 0;
        at++;
    }
    for (; at < last; at++) {
        if (*at == '%') {
            at++;
            if (is_of_class(c, (unsigned char)*at)) return is_wanted;
        } else if (at[1] == '-' && at + 2 < last) {
            if (is_between(c, (unsigned char)at[0], (unsigned char)at[2])) return is_wanted;
            at += 2;
        } else if ((unsigned char)*at == c) {
            return is_wanted;
        }
    }
    return !is_wanted;
}

/// Behind the item for one character that begins at `item`.
static const char *item_end(matcher *m, const char *item) {
    char first = *item++;
    if (first == '%') {
        if (*item == 0) luaL_error(m->L, "malformed pattern (ends with '%%')");
        return item + 1;
    }
    if (first != '[') return item;
    if (*item == '^') item++;
    // A bracket that comes first is one of the set.
    do {
        if (*item == 0) luaL_error(m->L, "malformed pattern (missing ']')");
        if (*item++ == '%' && *item != 0) item++;
    } while (*item != ']');
    return item + 1;
}

static int fits(matcher *m, const char *at, const char *item, const char *end) {
    if (at >= m->end) return 0;
    tried(m);
    int c = (unsigned char)*at;
    switch (*item) {
    case '.': return 1;
    case '%': return is_of_class(c, (unsigned char)item[1]);
    case '[': return is_in_set(c, item, end - 1);
    default: return (unsigned char)*item == c;
    }
}

// MARK: Items of more than one

static const char *longest(matcher *m, const char *at, const char *item, const char *end) {
    ptrdiff_t count = *item == '.' && is_metered() ? (ptrdiff_t)(m->end - at) : 0;
    while (fits(m, at + count, item, end)) count++;
    for (; count >= 0; count--) {
        const char *found = match(m, at + count, end + 1);
        if (found) return found;
    }
    return NULL;
}

static const char *shortest(matcher *m, const char *at, const char *item, const char *end) {
    for (;; at++) {
        const char *found = match(m, at, end + 1);
        if (found) return found;
        if (!fits(m, at, item, end)) return NULL;
    }
}

static const char *balanced(matcher *m, const char *at, const char *pair) {
    if (pair[0] == 0 || pair[1] == 0) luaL_error(m->L, "unbalanced pattern");
    if (at >= m->end || *at != pair[0]) return NULL;
    int open = 1;
    while (++at < m->end) {
        tried(m);
        if (*at == pair[1]) {
            if (--open == 0) return at + 1;
        } else if (*at == pair[0]) {
            open++;
        }
    }
    return NULL;
}

static const char *open_capture(matcher *m, const char *at, const char *pattern, ptrdiff_t kind) {
    if (m->count >= MOST_CAPTURES) luaL_error(m->L, "too many captures");
    m->captures[m->count].start = at;
    m->captures[m->count].length = kind;
    m->count++;
    const char *found = match(m, at, pattern);
    if (!found) m->count--;
    return found;
}

static const char *close_capture(matcher *m, const char *at, const char *pattern) {
    int which = m->count - 1;
    while (which >= 0 && m->captures[which].length != UNFINISHED) which--;
    if (which < 0) luaL_error(m->L, "invalid pattern capture");
    m->captures[which].length = at - m->captures[which].start;
    const char *found = match(m, at, pattern);
    if (!found) m->captures[which].length = UNFINISHED;
    return found;
}

/// What an earlier capture has, once more.
static const char *repeated(matcher *m, const char *at, int digit) {
    int which = digit - '1';
    if (which < 0 || which >= m->count || m->captures[which].length == UNFINISHED) {
        luaL_error(m->L, "invalid capture index");
    }
    size_t length = (size_t)m->captures[which].length;
    if ((size_t)(m->end - at) < length) return NULL;
    did_work((int64_t)length / 8);
    return memcmp(m->captures[which].start, at, length) == 0 ? at + length : NULL;
}

static int is_frontier(matcher *m, const char *at, const char *set, const char *end) {
    int before = at == m->text ? 0 : (unsigned char)at[-1];
    // Lua's strings end with a zero that is there.
    return !is_in_set(before, set, end - 1) && is_in_set((unsigned char)*at, set, end - 1);
}

/// The end of what fits from `at` on; null where nothing does.
static const char *match_on(matcher *m, const char *at, const char *pattern) {
    for (;;) {
        tried(m);
        switch (*pattern) {
        case 0: return at;
        case '(':
            return pattern[1] == ')' ? open_capture(m, at, pattern + 2, POSITION)
                                     : open_capture(m, at, pattern + 1, UNFINISHED);
        case ')': return close_capture(m, at, pattern + 1);
        case '$':
            if (pattern[1] == 0) return at == m->end ? at : NULL;
            break;
        case '%':
            if (pattern[1] == 'b') {
                at = balanced(m, at, pattern + 2);
                if (!at) return NULL;
                pattern += 4;
                continue;
            }
            if (pattern[1] == 'f') {
                pattern += 2;
                if (*pattern != '[') luaL_error(m->L, "missing '[' after '%%f' in pattern");
                const char *end = item_end(m, pattern);
                if (!is_frontier(m, at, pattern, end)) return NULL;
                pattern = end;
                continue;
            }
            if (is_digit((unsigned char)pattern[1])) {
                at = repeated(m, at, pattern[1]);
                if (!at) return NULL;
                pattern += 2;
                continue;
            }
            break;
        }
        const char *end = item_end(m, pattern);
        switch (*end) {
        case '*': return longest(m, at, pattern, end);
        case '+': return fits(m, at, pattern, end) ? longest(m, at + 1, pattern, end) : NULL;
        case '-': return shortest(m, at, pattern, end);
        case '?':
            if (fits(m, at, pattern, end)) {
                const char *found = match(m, at + 1, end + 1);
                if (found) return found;
            }
            pattern = end + 1;
            continue;
        default:
            if (!fits(m, at, pattern, end)) return NULL;
            at++;
            pattern = end;
        }
    }
}

static const char *match(matcher *m, const char *at, const char *pattern) {
    if (++m->depth > MOST_DEPTH) luaL_error(m->L, "pattern too complex");
    const char *found = match_on(m, at, pattern);
    m->depth--;
    return found;
}

static const char *match_first(matcher *m, const char *at, const char *pattern) {
    m->count = 0;
    m->depth = 0;
    return match(m, at, pattern);
}

// MARK: Results

static void push_capture(matcher *m, int which, const char *start, const char *end) {
    if (which >= m->count) {
        if (which != 0) luaL_error(m->L, "invalid capture index");
        lua_pushlstring(m->L, start, (size_t)(end - start));
        return;
    }
    ptrdiff_t length = m->captures[which].length;
    if (length == UNFINISHED) luaL_error(m->L, "unfinished capture");
    if (length == POSITION) {
        lua_pushinteger(m->L, m->captures[which].start - m->text + 1);
    } else {
        lua_pushlstring(m->L, m->captures[which].start, (size_t)length);
    }
}

/// All, or what fits as a whole where there is none; `start` null: not then.
static int push_captures(matcher *m, const char *start, const char *end) {
    int count = m->count == 0 && start ? 1 : m->count;
    luaL_checkstack(m->L, count, "too many captures");
    for (int i = 0; i < count; i++) push_capture(m, i, start, end);
    return count;
}

static int search(lua_State *L, int is_find) {
    size_t length, pattern_length;
    const char *text = luaL_checklstring(L, 1, &length);
    const char *pattern = luaL_checklstring(L, 2, &pattern_length);
    ptrdiff_t from = luaL_optinteger(L, 3, 1);
    from = from < 0 ? from + (ptrdiff_t)length : from - 1;
    if (from < 0) from = 0;
    if ((size_t)from > length) from = (ptrdiff_t)length;
    if (is_find && (lua_toboolean(L, 4) || !strpbrk(pattern, "^$*+?.([%-"))) {
        if (!is_metered()) did_work((int64_t)length - from);
        const char *found = memmem(text + from, length - (size_t)from, pattern, pattern_length);
        if (is_metered()) did_work(((found ? found + pattern_length : text + length) - (text + from)) / 16);
        if (!found) {
            lua_pushnil(L);
            return 1;
        }
        lua_pushinteger(L, found - text + 1);
        lua_pushinteger(L, found - text + (ptrdiff_t)pattern_length);
        return 2;
    }
    matcher m = {.L = L, .text = text, .end = text + length};
    int is_anchored = *pattern == '^';
    if (is_anchored) pattern++;
    for (const char *at = text + from; at <= m.end; at++) {
        const char *end = match_first(&m, at, pattern);
        if (end) {
            if (!is_find) return push_captures(&m, at, end);
            lua_pushinteger(L, at - text + 1);
            lua_pushinteger(L, end - text);
            return push_captures(&m, NULL, NULL) + 2;
        }
        if (is_anchored) break;
    }
    lua_pushnil(L);
    return 1;
}

static int string_find(lua_State *L) { return search(L, 1); }
static int string_match(lua_State *L) { return search(L, 0); }

/// Upvalues: the text, the pattern, where to go on.
static int next_match(lua_State *L) {
    size_t length;
    const char *text = lua_tolstring(L, lua_upvalueindex(1), &length);
    const char *pattern = lua_tostring(L, lua_upvalueindex(2));
    matcher m = {.L = L, .text = text, .end = text + length};
    for (const char *at = text + lua_tointeger(L, lua_upvalueindex(3)); at <= m.end; at++) {
        const char *end = match_first(&m, at, pattern);
        if (!end) continue;
        lua_pushinteger(L, end - text + (end == at));
        lua_replace(L, lua_upvalueindex(3));
        return push_captures(&m, at, end);
    }
    return 0;
}

static int string_gmatch(lua_State *L) {
    luaL_checkstring(L, 1);
    luaL_checkstring(L, 2);
    lua_settop(L, 2);
    lua_pushinteger(L, 0);
    lua_pushcclosure(L, next_match, 3);
    return 1;
}

// MARK: gsub

static void add_text(matcher *m, luaL_Buffer *out, const char *start, const char *end) {
    size_t length;
    const char *text = lua_tolstring(m->L, 3, &length);
    for (size_t i = 0; i < length; i++) {
        if (text[i] != '%') {
            luaL_addchar(out, text[i]);
            continue;
        }
        i++;
        if (!is_digit((unsigned char)text[i])) {
            luaL_addchar(out, text[i]);
        } else if (text[i] == '0') {
            luaL_addlstring(out, start, (size_t)(end - start));
        } else {
            push_capture(m, text[i] - '1', start, end);
            luaL_addvalue(out);
        }
    }
}

static void add_replacement(matcher *m, luaL_Buffer *out, const char *start, const char *end) {
    lua_State *L = m->L;
    switch (lua_type(L, 3)) {
    case LUA_TFUNCTION:
        lua_pushvalue(L, 3);
        lua_call(L, push_captures(m, start, end), 1);
        break;
    case LUA_TTABLE:
        push_capture(m, 0, start, end);
        lua_gettable(L, 3);
        break;
    default:
        add_text(m, out, start, end);
        return;
    }
    if (!lua_toboolean(L, -1)) {
        lua_pop(L, 1);
        lua_pushlstring(L, start, (size_t)(end - start));
    } else if (!lua_isstring(L, -1)) {
        luaL_error(L, "invalid replacement value (a %s)", luaL_typename(L, -1));
    }
    luaL_addvalue(out);
}

static int string_gsub(lua_State *L) {
    size_t length;
    const char *text = luaL_checklstring(L, 1, &length);
    const char *pattern = luaL_checkstring(L, 2);
    int type = lua_type(L, 3);
    luaL_argcheck(
        L, type == LUA_TNUMBER || type == LUA_TSTRING || type == LUA_TFUNCTION || type == LUA_TTABLE, 3,
        "string/function/table expected");
    int most = luaL_optint(L, 4, (int)length + 1);
    int is_anchored = *pattern == '^';
    if (is_anchored) pattern++;
    matcher m = {.L = L, .text = text, .end = text + length};
    luaL_Buffer out;
    luaL_buffinit(L, &out);
    const char *at = text;
    int count = 0;
    while (count < most) {
        const char *end = match_first(&m, at, pattern);
        if (end) {
            count++;
            add_replacement(&m, &out, at, end);
        }
        if (end && end > at) {
            at = end;
        } else if (at < m.end) {
            luaL_addchar(&out, *at++);
        } else {
            break;
        }
        if (is_anchored) break;
    }
    luaL_addlstring(&out, at, (size_t)(m.end - at));
    luaL_pushresult(&out);
    lua_pushinteger(L, count);
    return 2;
}

const luaL_Reg pattern_functions[] = {
    {"find", string_find}, {"match", string_match}, {"gmatch", string_gmatch}, {"gsub", string_gsub}, {NULL, NULL},
};
