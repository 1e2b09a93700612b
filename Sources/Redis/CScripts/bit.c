#include <stdio.h>

#include "script.h"

/// The library `bit`: numbers as 32 bits, results signed.

static uint32_t bits(lua_State *L, int at) {
    // The sum's low mantissa bits are the number modulo 2^32, rounded to even.
    union {
        double number;
        uint64_t bits;
    } sum = {.number = luaL_checknumber(L, at) + 6755399441055744.0};
    return (uint32_t)sum.bits;
}

static int give(lua_State *L, uint32_t value) {
    lua_pushnumber(L, (lua_Number)(int32_t)value);
    return 1;
}

static int tobit(lua_State *L) { return give(L, bits(L, 1)); }
static int bnot(lua_State *L) { return give(L, ~bits(L, 1)); }
static int bswap(lua_State *L) { return give(L, __builtin_bswap32(bits(L, 1))); }

#define FOLD(name, operator)                                                                   \
    static int name(lua_State *L) {                                                            \
        uint32_t value = bits(L, 1);                                                           \
        for (int i = 2; i <= lua_gettop(L); i++) value operator bits(L, i);                    \
        return give(L, value);                                                                 \
    }
FOLD(band, &=)
FOLD(bor, |=)
FOLD(bxor, ^=)

#define SHIFT(name, result)                                                                    \
    static int name(lua_State *L) {                                                            \
        uint32_t value = bits(L, 1), by = bits(L, 2) & 31;                                     \
        return give(L, result);                                                                \
    }
SHIFT(lshift, value << by)
SHIFT(rshift, value >> by)
SHIFT(arshift, (uint32_t)((int32_t)value >> by))
SHIFT(rol, value << by | value >> (-by & 31))
SHIFT(ror, value >> by | value << (-by & 31))

static int tohex(lua_State *L) {
    uint32_t value = bits(L, 1);
    int32_t count = lua_isnone(L, 2) ? 8 : (int32_t)bits(L, 2);
    int is_upper = count < 0;
    if (is_upper) count = count == INT32_MIN ? 8 : -count;
    if (count > 8) count = 8;
    char digits[9];
    snprintf(digits, sizeof(digits), is_upper ? "%08X" : "%08x", value);
    lua_pushlstring(L, digits + 8 - count, (size_t)count);
    return 1;
}

static const luaL_Reg functions[] = {
    {"tobit", tobit}, {"bnot", bnot},     {"band", band},     {"bor", bor},       {"bxor", bxor}, {"lshift", lshift},
    {"rshift", rshift}, {"arshift", arshift}, {"rol", rol}, {"ror", ror}, {"bswap", bswap}, {"tohex", tohex},
    {NULL, NULL},
};

int luaopen_bit(lua_State *L) {
    luaL_register(L, "bit", functions);
    return 1;
}
