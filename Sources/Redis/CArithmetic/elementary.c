#include <math.h>

#include "kintsugi_arithmetic.h"
#include "quad.h"

/// Versions of glibc may differ in the last few of the 113 bits. Rounding to 100 first keeps that from deciding a result that lies
/// exactly between two doubles, as 3^34 does.
static double narrowed(quad value, double invalid) {
    return value != value ? invalid : (double)without_low_bits(value, 13);
}

#define ELEMENTARY(name, invalid)                           \
    extern quad quad_##name(quad) __asm__(#name "f128");    \
    double kintsugi_##name(double x) { return isnan(x) ? x : narrowed(quad_##name(x), invalid); }

ELEMENTARY(exp, -NAN)
ELEMENTARY(log, -NAN)
ELEMENTARY(log10, NAN)
ELEMENTARY(sin, -NAN)
ELEMENTARY(cos, -NAN)
ELEMENTARY(tan, -NAN)
ELEMENTARY(asin, NAN)
ELEMENTARY(acos, NAN)
ELEMENTARY(atan, -NAN)
ELEMENTARY(sinh, -NAN)
ELEMENTARY(cosh, -NAN)
ELEMENTARY(tanh, -NAN)

extern quad quad_atan2(quad, quad) __asm__("atan2f128");
extern quad quad_pow(quad, quad) __asm__("powf128");

/// IEEE 754 prescribes all of it but the sign of NaN.
double kintsugi_sqrt(double x) { return x < 0 ? -NAN : sqrt(x); }

double kintsugi_atan2(double y, double x) { return narrowed(quad_atan2(y, x), isnan(x) ? x : y); }

double kintsugi_pow(double x, double y) {
    // The common cases, which are exact or one correctly rounded operation.
    if (y == 2) return x * x;
    if (x == 2 && fabs(y) <= 1000 && y == floor(y)) return ldexp(1, (int)y);
    return narrowed(quad_pow(x, y), isnan(x) ? x : isnan(y) ? y : -NAN);
}
