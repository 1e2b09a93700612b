#pragma once

/// The commit that `tools/stamp.sh` wrote into this binary, or "unknown".
const char *kintsugi_commit(void);
