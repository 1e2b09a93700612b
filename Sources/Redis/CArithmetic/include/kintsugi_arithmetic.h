#pragma once
#include <stddef.h>

/// Arithmetic that gives the same bits on every processor, for what replicas compute each by themselves.
///
/// The C library picks its `exp` and the like by processor, and their last bits differ. `long double` has 64 significant bits on
/// x86-64 and 113 on arm64. Everything here is computed in IEEE binary128, which both do in software, and then rounded.

/// Rounded to the nearest double. Outside its domain each gives the NaN that glibc gives on x86-64.
double kintsugi_exp(double x);
double kintsugi_log(double x);
double kintsugi_log10(double x);
double kintsugi_sqrt(double x);
double kintsugi_sin(double x);
double kintsugi_cos(double x);
double kintsugi_tan(double x);
double kintsugi_asin(double x);
double kintsugi_acos(double x);
double kintsugi_atan(double x);
double kintsugi_sinh(double x);
double kintsugi_cosh(double x);
double kintsugi_tanh(double x);
double kintsugi_atan2(double y, double x);
double kintsugi_pow(double x, double y);

/// a + b as text in `out` (at most 5,120 bytes, not terminated), as INCRBYFLOAT of Redis 7 has it on x86-64: in the 80-bit format
/// of the x87, printed with 17 decimals and without trailing zeros. Returns the length; 0 where the sum is not finite; -1 and -2
/// where a or b is not a number.
int kintsugi_add_extended_text(const char *a, size_t na, const char *b, size_t nb, char *out, size_t capacity);
