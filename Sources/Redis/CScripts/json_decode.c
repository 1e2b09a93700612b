#include <ctype.h>
#include <strings.h>

#include "json.h"

/// The text ends with a zero byte, as every string of Lua does.
typedef struct {
    lua_State *L;
    const json_options *options;
    const char *text;
    const char *at;
    int depth;
} parser;

/// A string's bytes are in the scratch buffer. `kind` is the punctuation itself, 0 at the end, or one of the letters below.
typedef struct {
    char kind;
    const char *start;
    double number;
    const char *problem;
} token;

enum { STRING = 's', NUMBER = '0', BOOLEAN = 'b', NOTHING = 'n', INVALID = '?' };

static token invalid(const parser *p, const char *problem) {
    return (token){.kind = INVALID, .start = p->at, .problem = problem};
}

// MARK: Tokens

/// Of `\uXXXX`; -1 where it is none.
static int code_unit(const char *at) {
    if (at[0] != '\\' || at[1] != 'u') return -1;
    int unit = 0;
    for (int i = 2; i < 6; i++) {
        if (!isxdigit((unsigned char)at[i])) return -1;
        unit = unit << 4 | (at[i] <= '9' ? at[i] - '0' : (at[i] | 0x20) - 'a' + 10);
    }
    return unit;
}

static int take_code_point(parser *p) {
    int point = code_unit(p->at), is_pair = point >> 10 == 0xd800 >> 10;
    if (point < 0 || point >> 10 == 0xdc00 >> 10) return 0;
    if (is_pair) {
        int low = code_unit(p->at + 6);
        if (low >> 10 != 0xdc00 >> 10) return 0;
        point = 0x10000 + ((point & 0x3ff) << 10 | (low & 0x3ff));
    }
    p->at += is_pair ? 12 : 6;
    int count = point < 0x80 ? 1 : point < 0x800 ? 2 : point < 0x10000 ? 3 : 4;
    uint8_t bytes[4];
    for (int i = count - 1; i > 0; i--, point >>= 6) bytes[i] = (uint8_t)(0x80 | (point & 0x3f));
    bytes[0] = (uint8_t)(count == 1 ? point : 0xf00 >> count | point);
    scratch_put(p->L, bytes, (size_t)count);
    return 1;
}

static token string_token(parser *p) {
    static const char letters[] = "\"\\/bfnrt", special[] = "\"\\/\b\f\n\r\t";
    token t = {.kind = STRING, .start = p->at++};
    scratch_begin();
    for (;;) {
        size_t plain = strcspn(p->at, "\"\\");
        scratch_put(p->L, p->at, plain);
        p->at += plain;
        if (*p->at == 0) return invalid(p, "unexpected end of string");
        if (*p->at == '"') break;
        charge(10);
        if (p->at[1] == 'u') {
            if (!take_code_point(p)) return invalid(p, "invalid unicode escape code");
            continue;
        }
        const char *found = memchr(letters, p->at[1], sizeof(letters) - 1);
        if (!found) return invalid(p, "invalid escape code");
        scratch_put(p->L, &special[found - letters], 1);
        p->at += 2;
    }
    p->at++;
    return t;
}

/// A number to `strtod`, and none to JSON.
static int is_lax_number(const char *at) {
    if (*at == '+') return 1;
    if (*at == '-') at++;
    if (*at == '0') return (at[1] | 0x20) == 'x' || isdigit((unsigned char)at[1]);
    return strncasecmp(at, "inf", 3) == 0 || strncasecmp(at, "nan", 3) == 0;
}

static token number_token(parser *p) {
    char *end;
    token t = {.kind = NUMBER, .start = p->at, .number = strtod(p->at, &end)};
    if (end == p->at) return invalid(p, "invalid number");
    p->at = end;
    return t;
}

static int take_word(parser *p, const char *word) {
    if (strncmp(p->at, word, strlen(word)) != 0) return 0;
    p->at += strlen(word);
    return 1;
}

static token next_token(parser *p) {
    charge(JSON_VALUE_WORK);
    p->at += strspn(p->at, " \t\n\r");
    const char *start = p->at;
    if (*start == 0) return (token){.start = start};
    if (strchr("{}[]:,", *start)) return (token){.kind = *p->at++, .start = start};
    if (*start == '"') return string_token(p);
    if (take_word(p, "true")) return (token){.kind = BOOLEAN, .start = start, .number = 1};
    if (take_word(p, "false")) return (token){.kind = BOOLEAN, .start = start};
    if (take_word(p, "null")) return (token){.kind = NOTHING, .start = start};
    int is_numeric = *start == '-' || isdigit((unsigned char)*start);
    if (is_lax_number(start) ? p->options->decode_invalid : is_numeric) return number_token(p);
    return invalid(p, is_numeric ? "invalid number" : "invalid token");
}

// MARK: Values

static const char *name_of(token t) {
    switch (t.kind) {
    case '{': return "T_OBJ_BEGIN";
    case '}': return "T_OBJ_END";
    case '[': return "T_ARR_BEGIN";
    case ']': return "T_ARR_END";
    case ':': return "T_COLON";
    case ',': return "T_COMMA";
    case STRING: return "T_STRING";
    case NUMBER: return "T_NUMBER";
    case BOOLEAN: return "T_BOOLEAN";
    case NOTHING: return "T_NULL";
    case INVALID: return t.problem;
    default: return "T_END";
    }
}

static void expect(const parser *p, token t, int kind, const char *what) {
    if (t.kind == kind) return;
    luaL_error(p->L, "Expected %s but found %s at character %d", what, name_of(t), (int)(t.start - p->text) + 1);
}

static void push_value(parser *p, token t);

static void push_table(parser *p, int is_object) {
    lua_State *L = p->L;
    if (++p->depth > p->options->decode_depth || !lua_checkstack(L, is_object ? 3 : 2)) {
        luaL_error(L, "Found too many nested data structures (%d) at character %d", p->depth, (int)(p->at - p->text));
    }
    lua_newtable(L);
    char end = is_object ? '}' : ']';
    token t = next_token(p);
    for (int i = 1; i > 1 || t.kind != end; i++) {
        if (is_object) {
            expect(p, t, STRING, "object key string");
            scratch_push(L);
            expect(p, next_token(p), ':', "colon");
            push_value(p, next_token(p));
            lua_rawset(L, -3);
        } else {
            push_value(p, t);
            lua_rawseti(L, -2, i);
        }
        t = next_token(p);
        if (t.kind == end) break;
        expect(p, t, ',', is_object ? "comma or object end" : "comma or array end");
        t = next_token(p);
    }
    p->depth--;
}

static void push_value(parser *p, token t) {
    switch (t.kind) {
    case STRING: return scratch_push(p->L);
    case NUMBER: return lua_pushnumber(p->L, t.number);
    case BOOLEAN: return lua_pushboolean(p->L, t.number != 0);
    case NOTHING: return lua_pushlightuserdata(p->L, NULL);
    case '{':
    case '[': return push_table(p, t.kind == '{');
    default: expect(p, t, STRING, "value");
    }
}

int json_decode(lua_State *L) {
    luaL_argcheck(L, lua_gettop(L) == 1, 1, "expected 1 argument");
    size_t size;
    const char *text = luaL_checklstring(L, 1, &size);
    if (size >= 2 && (!text[0] || !text[1])) return luaL_error(L, "JSON parser does not support UTF-16 or UTF-32");
    charge((int64_t)size);
    parser p = {.L = L, .options = options_of(L), .text = text, .at = text};
    push_value(&p, next_token(&p));
    expect(&p, next_token(&p), 0, "the end");
    return 1;
}
