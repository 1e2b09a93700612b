"""The silent differences that docs/reference/sql.md and docs/internals/edge-cases.md list."""

import re

from dialect.twins import Comparison

# Each is searched in the description of a comparison.
_LISTED = [
    # PostgreSQL refuses these, and here they run.
    r"^LAX .*expected 42883 could not identify .* for type json",
    r"^LAX .*expected 42P17 functions in index",
    r"^UNCHECKED .*expected 0A000 (cannot use subquery in transform|unit \S+ not supported for type)",
    r"^UNCHECKED .*expected (2201B invalid regular expression|22023 key value must be scalar)",
    r"^UNCHECKED .*expected 22P02 invalid input syntax for type (inet|macaddr)",
    r"^UNCHECKED .*expected 22004 initial position must not be null",
    r'^UNCHECKED .*"date"\(.*expected 2200[78] ',
    # These give another answer.
    # An interval that is multiplied or divided is rounded differently, so both answers have the same whole seconds.
    r"^WRONG .* [*/] .*expected \[\(('\d+', '[^']*:\d\d)\.\d{6}'.*found \[\(\1\.\d{6}'",
    r"^WRONG .*make_interval\W.*<<",
    r"^WRONG .*quote_(literal|nullable)\W+(c_inet|'[^']*'::inet)",
    r"^WRONG .*jsonb?_(build_object|object_agg)\W.*expected \[\(.*'\{ ?\"(true|false|\d+-\d+-\d+T|\\+x)",
    r"^WRONG .*regexp_(substr|instr)\W.*, '[a-z]?', 1\)",
    r"^WRONG .*(jsonb_build_array\W+\)|jsonb_build_array.*\) - .*\[\(.\d+., .[tf].\)|jsonb\W+->>? )",
    # A scalar has no element 0, also if `to_jsonb` makes it from a column.
    r'^WRONG .*"to_jsonb"\(c_(?!json|texts|int4s)\w+\) ->>? .*found \[.*None',
    r'^WRONG .*"(overlaps|replace)".*None',
]


def is_listed(comparison: Comparison) -> bool:
    return any(re.search(pattern, str(comparison)) for pattern in _LISTED)
