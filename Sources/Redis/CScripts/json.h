#pragma once
#include "script.h"

/// The library `cjson`, with the results and errors of lua-cjson 2.1.0. That one keeps its buffers where nothing limits them, loses
/// them at an error of memory, and ends the process when it gets none; it stays for entries of earlier versions.

enum { JSON_VALUE_WORK = 50 };

/// What becomes of NaN and the infinities.
enum { INVALID_REFUSED, INVALID_WRITTEN, INVALID_AS_NULL };

/// Of one table `cjson`: the first upvalue of its functions.
typedef struct {
    /// An array is sparse where its highest index is above `sparse_safe`, and above `sparse_ratio` times its elements.
    int converts_sparse, sparse_ratio, sparse_safe;
    int encode_depth, decode_depth;
    int precision;
    int encode_invalid, decode_invalid;
} json_options;

static inline json_options *options_of(lua_State *L) { return lua_touserdata(L, lua_upvalueindex(1)); }

int json_encode(lua_State *L);
int json_decode(lua_State *L);
