#include "kintsugi_commit.h"

// In a section of its own, so that it can be replaced after linking and a new commit recompiles nothing.
__attribute__((section(".kintsugi_commit"))) static char commit[64] = "unknown";

const char *kintsugi_commit(void) { return commit; }
