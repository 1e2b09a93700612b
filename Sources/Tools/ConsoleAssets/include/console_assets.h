#pragma once

/// The text of a file in `web`, or NULL if there is none of that name.
const char *_Nullable kintsugi_console_asset(const char *_Nonnull name);
