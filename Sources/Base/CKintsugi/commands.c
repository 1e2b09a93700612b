#include "kintsugi_commands.h"

#pragma clang diagnostic ignored "-Wc23-extensions"

static const char texts[] = {
#embed "commands.txt"
};

const char *kintsugi_command_texts(size_t *count) {
  *count = sizeof texts;
  return texts;
}
