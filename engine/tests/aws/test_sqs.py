import pytest

from engine import UpdateFailed
from engine.tests.aws.cloud import Cloud, Resource


def test_existing_queue_is_not_adopted(cloud: Cloud) -> None:
    cloud.call("sqs", "create_queue", QueueName="it")

    with pytest.raises(UpdateFailed, match="the queue it already exists"):
        cloud.up(lambda: Resource("aws:sqs/queue:Queue", "it", {"name": "it"}))


def test_fifo_queue_name_has_suffix(cloud: Cloud) -> None:
    cloud.up(lambda: Resource("aws:sqs/queue:Queue", "it", {"fifoQueue": True}))

    assert cloud.state("it")["outputs"]["name"].endswith(".fifo")
