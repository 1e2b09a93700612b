#pragma once
#include <stdint.h>
#include <string.h>

/// IEEE binary128. glibc's headers hide its functions for this type from Clang on x86-64, so they are declared by their symbols.
#if __LDBL_MANT_DIG__ == 113
typedef long double quad;
#else
typedef __float128 quad;
#endif
typedef unsigned __int128 quad_bits;

static inline quad_bits bits_of(quad value) {
    quad_bits bits;
    memcpy(&bits, &value, sizeof(bits));
    return bits;
}

static inline quad quad_of(quad_bits bits) {
    quad value;
    memcpy(&value, &bits, sizeof(value));
    return value;
}

static inline int is_finite(quad value) { return (bits_of(value) >> 112 & 0x7fff) != 0x7fff; }

/// Rounded to the nearest value whose lowest `count` bits are zero; a tie goes to the even one. A carry runs into the exponent, so
/// subnormal numbers and overflow need no cases of their own.
static inline quad without_low_bits(quad value, int count) {
    if (!is_finite(value)) return value;
    quad_bits bits = bits_of(value), unit = (quad_bits)1 << count;
    return quad_of((bits + unit / 2 - 1 + (bits >> count & 1)) & ~(unit - 1));
}
