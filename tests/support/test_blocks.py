"""The generator of real blocks."""

import json

import pytest

from tests.support.blocks import encode_block, generate_block, sum_transfers


@pytest.mark.parametrize("amounts", ["hex", "integers"])
@pytest.mark.parametrize("size_bytes", [10_000, 12_345, 300_000])
def test_block_has_the_given_size(size_bytes, amounts):
    assert len(encode_block(generate_block(7, size_bytes, amounts=amounts))) == size_bytes


def test_block_depends_only_on_its_arguments():
    assert generate_block(7, 50_000) == generate_block(7, 50_000)
    assert generate_block(7, 50_000)["receipts"] != generate_block(8, 50_000)["receipts"]


def test_blocks_of_a_fork_form_a_chain():
    first, second, orphan = generate_block(7, 0), generate_block(8, 0), generate_block(8, 0, fork=1)
    assert second["parentHash"] == first["hash"]
    assert orphan["hash"] != second["hash"]


@pytest.mark.parametrize(("amounts", "kind"), [("hex", str), ("integers", int)])
def test_no_amount_fits_into_a_float(amounts, kind):
    block = generate_block(7, 100_000, amounts=amounts)
    values = [transaction["value"] for transaction in block["transactions"]]
    values += [log["amount"] for receipt in block["receipts"] for log in receipt["logs"]]
    assert {type(value) for value in values} == {kind}
    integers = [int(value, 16) if kind is str else value for value in values]
    assert all(integer > 2**53 and int(float(integer)) != integer for integer in integers)


def test_total_reveals_rounded_amounts():
    block = generate_block(7, 100_000, amounts="integers")
    rounded = json.loads(encode_block(block), parse_int=lambda text: int(float(text)))
    assert 0 < sum_transfers(block) != sum_transfers(rounded)
