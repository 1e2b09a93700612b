#include "console_assets.h"

#include <string.h>

#pragma clang diagnostic ignored "-Wc23-extensions"

static const unsigned char index_html[] = {
#embed "web/index.html" suffix(,)
  0};
static const unsigned char style_css[] = {
#embed "web/style.css" suffix(,)
  0};
static const unsigned char seam_js[] = {
#embed "web/seam.js" suffix(,)
  0};
static const unsigned char views_js[] = {
#embed "web/views.js" suffix(,)
  0};
static const unsigned char daily_js[] = {
#embed "web/daily.js" suffix(,)
  0};
static const unsigned char live_js[] = {
#embed "web/live.js" suffix(,)
  0};
static const unsigned char report_js[] = {
#embed "web/report.js" suffix(,)
  0};
static const unsigned char openapi_yaml[] = {
#embed "web/openapi.yaml" suffix(,)
  0};

const char *kintsugi_console_asset(const char *name) {
  if (strcmp(name, "index.html") == 0) return (const char *)index_html;
  if (strcmp(name, "style.css") == 0) return (const char *)style_css;
  if (strcmp(name, "seam.js") == 0) return (const char *)seam_js;
  if (strcmp(name, "views.js") == 0) return (const char *)views_js;
  if (strcmp(name, "daily.js") == 0) return (const char *)daily_js;
  if (strcmp(name, "live.js") == 0) return (const char *)live_js;
  if (strcmp(name, "report.js") == 0) return (const char *)report_js;
  if (strcmp(name, "openapi.yaml") == 0) return (const char *)openapi_yaml;
  return NULL;
}
