#include <ctype.h>
#include <fenv.h>

#include "kintsugi_arithmetic.h"
#include "quad.h"

// The x87's format has the exponent of binary128, and 49 significant bits fewer. Rounding twice, to 113 bits and then to 64, would
// now and then differ from rounding once. It does not where the first rounding goes to the neighbour whose last bit is 1 (Boldo and
// Melquiond, "When double rounding is odd", 2005).

enum { SPARE_BITS = 49 };

extern quad quad_parse(const char *, char **) __asm__("strtof128");
extern int quad_print(char *, size_t, const char *, quad) __asm__("strfromf128");

static int parse(const char *text, size_t count, quad *out) {
    // Redis's limit; a sum written out in full has up to 4933 digits.
    char copy[5120], *end;
    if (count == 0 || count >= sizeof(copy) || isspace((unsigned char)text[0])) return 0;
    memcpy(copy, text, count);
    copy[count] = 0;
    int mode = fegetround();
    fesetround(FE_DOWNWARD);
    quad_bits below = bits_of(quad_parse(copy, &end));
    fesetround(FE_UPWARD);
    quad_bits above = bits_of(quad_parse(copy, &end));
    fesetround(mode);
    quad odd = quad_of(below & 1 ? below : above);
    if ((size_t)(end - copy) != count || odd != odd) return 0;
    *out = without_low_bits(odd, SPARE_BITS);
    // Too large and too small are refused; "inf" and "0" are not.
    return is_finite(*out) == is_finite(odd) && (*out == 0) == (odd == 0);
}

static quad sum_of(quad a, quad b) {
    quad sum = a + b;
    if (!is_finite(sum)) return sum;
    // What the addition has lost, exactly (Knuth's two-sum).
    quad part = sum - a;
    quad lost = (a - (sum - part)) + (b - part);
    quad_bits bits = bits_of(sum);
    if (lost != 0 && !(bits & 1)) bits = (lost > 0) == (sum > 0) ? bits + 1 : bits - 1;
    return without_low_bits(quad_of(bits), SPARE_BITS);
}

int kintsugi_add_extended_text(const char *a, size_t na, const char *b, size_t nb, char *out, size_t capacity) {
    quad x, y;
    if (!parse(a, na, &x)) return -1;
    if (!parse(b, nb, &y)) return -2;
    quad sum = sum_of(x, y);
    if (!is_finite(sum)) return 0;
    int length = quad_print(out, capacity, "%.17f", sum);
    if (length <= 0 || (size_t)length >= capacity) return 0;
    while (out[length - 1] == '0') length--;
    if (out[length - 1] == '.') length--;
    if (length == 2 && out[0] == '-' && out[1] == '0') {
        out[0] = '0';
        length = 1;
    }
    return length;
}
