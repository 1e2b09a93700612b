#include "kintsugi_arithmetic.h"
#include "script.h"

// `math` and `^` with results that do not depend on the processor.

/// A metered script pays less than such a function takes, as Redis has the processor compute it.
static void count_function(void) { did_work(is_metered() ? 100 : 1000); }

/// The C library's `pow`, by its other name.
extern double library_pow(double, double) __asm__("powf64");

/// Lua's compiler, its virtual machine and `math.pow` call this by name, and have no hook. So it is defined here for the whole
/// program, and is the library's own for every caller but a script that wants the portable one.
__attribute__((visibility("hidden"))) double pow(double x, double y) {
    if (!running || running->rules < KINTSUGI_SCRIPT_PORTABLE) return library_pow(x, y);
    if (x != 2 && y != 2) count_function();
    return kintsugi_pow(x, y);
}

static const struct {
    const char *name;
    double (*function)(double);
} functions[] = {
    {"exp", kintsugi_exp},   {"log", kintsugi_log},   {"log10", kintsugi_log10}, {"sin", kintsugi_sin},
    {"cos", kintsugi_cos},   {"tan", kintsugi_tan},   {"asin", kintsugi_asin},   {"acos", kintsugi_acos},
    {"atan", kintsugi_atan}, {"sinh", kintsugi_sinh}, {"cosh", kintsugi_cosh},   {"tanh", kintsugi_tanh},
};

/// Upvalue: its place in `functions`.
static int math_function(lua_State *L) {
    double x = luaL_checknumber(L, 1);
    count_function();
    lua_pushnumber(L, functions[lua_tointeger(L, lua_upvalueindex(1))].function(x));
    return 1;
}

static int math_sqrt(lua_State *L) {
    lua_pushnumber(L, kintsugi_sqrt(luaL_checknumber(L, 1)));
    return 1;
}

static int math_atan2(lua_State *L) {
    double y = luaL_checknumber(L, 1), x = luaL_checknumber(L, 2);
    count_function();
    lua_pushnumber(L, kintsugi_atan2(y, x));
    return 1;
}

void set_portable_math(lua_State *L) {
    for (size_t i = 0; i < sizeof(functions) / sizeof(functions[0]); i++) {
        lua_pushinteger(L, (lua_Integer)i);
        lua_pushcclosure(L, math_function, 1);
        lua_setfield(L, -2, functions[i].name);
    }
    lua_pushcfunction(L, math_sqrt);
    lua_setfield(L, -2, "sqrt");
    lua_pushcfunction(L, math_atan2);
    lua_setfield(L, -2, "atan2");
}
