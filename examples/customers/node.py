"""Stands in for a chain's node. In your backend, these two methods call the node's JSON-RPC API."""


class RecordedNode:
    """Serves a list of blocks. Of two with the same number, the later one is canonical."""

    def __init__(self, blocks):
        self._blocks = {
            key: block for block in blocks for key in (int(str(block["number"]), 0), block["hash"])
        }

    def get_block(self, hash_or_number):
        return self._blocks[hash_or_number]

    def get_header(self, hash_or_number):
        return {name: self._blocks[hash_or_number][name] for name in ("number", "hash", "parentHash")}
