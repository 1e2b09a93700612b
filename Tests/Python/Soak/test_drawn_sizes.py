"""The sizes that the soak draws."""

from random import Random

from sizes import LARGEST_CACHE_WRITE, MEGABYTE, draw_scale


def test_every_order_of_magnitude_is_drawn():
    scales = [draw_scale(Random(seed), 128 * MEGABYTE) for seed in range(500)]

    def digits(field):
        return {len(str(getattr(scale, field))) for scale in scales}

    assert digits("megabits") >= {1, 2, 3} == digits("caches")
    assert digits("value_bytes") == set(range(3, 9))
    assert digits("transaction_bytes") == digits("object_bytes") == set(range(4, 10))
    assert all(scale.value_bytes <= LARGEST_CACHE_WRITE for scale in scales)
    assert all(scale.cache_bytes * 8 <= scale.megabits * 30e6 for scale in scales)


def test_the_link_carries_a_copy_of_everything_in_time():
    assert min(draw_scale(Random(seed), MEGABYTE, 300_000_000).megabits for seed in range(500)) in range(80, 90)
