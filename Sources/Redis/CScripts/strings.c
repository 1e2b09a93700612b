#include <limits.h>

#include "script.h"

/// Lua's table of strings, in place of `lstring.o` of liblua5.1.a, which the linker then leaves out.
///
/// Lua 5.1 keeps each string once, and finds it by a hash of 32 of its bytes at most. Strings of a kilobyte that differ at their
/// end fall into ten chains; each new one is compared with thousands: `t[#t+1] = string.rep('x', 1000) .. #t` took 16 s until
/// its memory was full, of which the counting of steps and allocations saw 0.1. Here all bytes count (as in Redis), and what a
/// search takes is counted as work.
///
/// The layouts are those of Lua 5.1.5, the last of its line. A script does not get through its first word where they are wrong.

typedef unsigned char byte;

#define HEADER \
    object *next; \
    byte type; \
    byte marked

typedef struct object object;
struct object {
    HEADER;
};

typedef struct {
    HEADER;
    byte reserved;
    unsigned int hash;
    size_t length;
} string;

typedef struct {
    HEADER;
    void *metatable;
    void *environment;
    size_t length;
} userdata;

typedef struct {
    object **chains;
    unsigned int used;
    int size;
} string_table;

typedef struct {
    string_table strings;
    lua_Alloc allocate;
    void *context;
    byte white;
    byte phase;
    int swept_strings;
    void *lists[6];
    struct {
        char *bytes;
        size_t count, capacity;
    } buffer;
    size_t counts[4];
    int pause, step;
    lua_CFunction panic;
    struct {
        double value;
        int type;
    } registry;
    object *main_thread;
} global_state;

struct lua_State {
    HEADER;
    byte status;
    void *top, *base;
    global_state *global;
};

enum { WHITES = 3, SWEEPING_STRINGS = 2 };

void *luaM_realloc_(lua_State *L, void *block, size_t old_size, size_t size);
void *luaM_toobig(lua_State *L);

void luaS_resize(lua_State *L, int size) {
    string_table *table = &L->global->strings;
    // The collector is on its way through the chains.
    if (L->global->phase == SWEEPING_STRINGS) return;
    object **chains = luaM_realloc_(L, NULL, 0, (size_t)size * sizeof(object *));
    memset(chains, 0, (size_t)size * sizeof(object *));
    for (int i = 0; i < table->size; i++) {
        for (object *at = table->chains[i], *next; at; at = next) {
            next = at->next;
            object **chain = &chains[((string *)at)->hash & (unsigned int)(size - 1)];
            at->next = *chain;
            *chain = at;
        }
    }
    luaM_realloc_(L, table->chains, (size_t)table->size * sizeof(object *), 0);
    table->chains = chains;
    table->size = size;
}

static string *make(lua_State *L, const char *bytes, size_t length, unsigned int hash) {
    if (length > SIZE_MAX - sizeof(string) - 1) luaM_toobig(L);
    string *new = luaM_realloc_(L, NULL, 0, sizeof(string) + length + 1);
    new->type = LUA_TSTRING;
    new->marked = L->global->white & WHITES;
    new->reserved = 0;
    new->hash = hash;
    new->length = length;
    if (length > 0) memcpy(new + 1, bytes, length);
    ((char *)(new + 1))[length] = 0;
    string_table *table = &L->global->strings;
    object **chain = &table->chains[hash & (unsigned int)(table->size - 1)];
    new->next = *chain;
    *chain = (object *)new;
    table->used++;
    if (table->used > (unsigned int)table->size && table->size <= INT_MAX / 2) luaS_resize(L, table->size * 2);
    return new;
}

string *luaS_newlstr(lua_State *L, const char *bytes, size_t length) {
    unsigned int hash = (unsigned int)length;
    for (size_t i = length; i > 0; i--) hash ^= (hash << 5) + (hash >> 2) + (byte)bytes[i - 1];
    global_state *global = L->global;
    int64_t work = (int64_t)length;
    string *found = NULL;
    for (object *at = global->strings.chains[hash & (unsigned int)(global->strings.size - 1)]; at; at = at->next) {
        string *one = (string *)at;
        work += 10;
        if (one->length != length || one->hash != hash) continue;
        work += (int64_t)length / 8;
        if (length > 0 && memcmp(bytes, one + 1, length) != 0) continue;
        // Given up, and not yet collected: it is wanted again.
        if (at->marked & (global->white ^ WHITES) & WHITES) at->marked ^= WHITES;
        found = one;
        break;
    }
    if (!found) found = make(L, bytes, length, hash);
    // Short ones cost no more than the steps that make them.
    if (work > 100) did_work(work);
    return found;
}

userdata *luaS_newudata(lua_State *L, size_t size, void *environment) {
    if (size > SIZE_MAX - sizeof(userdata)) luaM_toobig(L);
    userdata *new = luaM_realloc_(L, NULL, 0, sizeof(userdata) + size);
    new->type = LUA_TUSERDATA;
    new->marked = L->global->white & WHITES;
    new->metatable = NULL;
    new->environment = environment;
    new->length = size;
    object *main = L->global->main_thread;
    new->next = main->next;
    main->next = (object *)new;
    return new;
}
