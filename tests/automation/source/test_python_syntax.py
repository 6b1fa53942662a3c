"""Several deployments can parse their code at once."""

import gc
import time
from concurrent.futures import ThreadPoolExecutor

from kn_common.python_syntax import try_parse


def parse_at_depth(depth):
    return parse_at_depth(depth - 1) if depth else len(try_parse("x = [1, [2]]\n" * 3000).body)


def test_threads_can_switch_during_a_garbage_collection():
    def switch_threads(phase, info):
        time.sleep(0.0001)

    gc.callbacks.append(switch_threads)
    try:
        with ThreadPoolExecutor(4) as pool:
            assert list(pool.map(parse_at_depth, range(4))) == [3000] * 4
    finally:
        gc.callbacks.remove(switch_threads)
