#pragma once
#include <stddef.h>

/// What Redis says of its commands: the bytes of commands.txt, which tools/command-texts writes.
const char *kintsugi_command_texts(size_t *count);
