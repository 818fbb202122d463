"""The keys and values that most scenarios use."""

VALUE_BYTES = 256


def keys(count: int, prefix: str = "key-") -> list[str]:
    return [f"{prefix}{number:06}" for number in range(count)]


KEYS = keys(1_000)
