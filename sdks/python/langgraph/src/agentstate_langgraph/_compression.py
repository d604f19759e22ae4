"""Compresses and decompresses content in the format of zlib."""

import zlib
from collections.abc import Callable
from functools import partial

_LEVEL = 1


def _compress_with_zlib(content: bytes) -> bytes:
    # Setting up the full window and hash table takes longer than compressing a message.
    window_bits = min(max(len(content).bit_length(), 10), zlib.MAX_WBITS)
    compressor = zlib.compressobj(_LEVEL, zlib.DEFLATED, window_bits, window_bits - 7)
    return compressor.compress(content) + compressor.flush()


def _fastest() -> tuple[Callable[[bytes], bytes], Callable[[bytes], bytes]]:
    """ISA-L reaches the same size in a third to two thirds of the time. It is installed only on x86-64 and ARM64."""
    try:
        from isal import isal_zlib
    except ImportError:
        return _compress_with_zlib, zlib.decompress
    return partial(isal_zlib.compress, level=_LEVEL), isal_zlib.decompress


compress, decompress = _fastest()
