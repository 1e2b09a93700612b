#pragma once
#include "script.h"

/// Images of the arena with a text compiled in it. A script's memory is the same whether it begins with one of these or compiles
/// its text itself, and so is the work that is counted: which texts are here is a node's own affair.
///
/// Without them each run compiled its text anew: 2 ms for one of 10 KB, which frameworks have.

/// Under the lock of the arena, as all here. Puts the script's image in place; false where there is none.
int begin_compiled(kintsugi_script *script);
/// The script has just compiled its text, which was so much work, and nothing runs in the arena.
void keep_compiled(const kintsugi_script *script, int64_t work);
