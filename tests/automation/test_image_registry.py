"""Tags of images that are built again."""

from automation.ports import OPEN, Destination, free_tag
from tests.automation import worlds

IMAGE = "registry.test/f:t"


class Taken(Destination):
    """Has every tag, and moves none."""

    def is_taken(self, image):
        return True


def test_an_image_gets_a_tag_of_its_event_if_its_own_is_taken():
    meta = worlds.start().meta

    assert free_tag(IMAGE, OPEN, meta) == IMAGE
    assert free_tag(IMAGE, Taken(), meta).startswith(f"{IMAGE}-")
    assert free_tag(IMAGE, Taken(), meta) == free_tag(IMAGE, Taken(), meta)
