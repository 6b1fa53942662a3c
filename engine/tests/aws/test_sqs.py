import pytest

from engine import UpdateFailed
from engine.tests.aws.cloud import Cloud, Resource


def test_a_queue_of_others_is_not_taken_over(cloud: Cloud) -> None:
    cloud.call("sqs", "create_queue", QueueName="it")

    with pytest.raises(UpdateFailed, match="the queue it already exists"):
        cloud.up(lambda: Resource("aws:sqs/queue:Queue", "it", {"name": "it"}))


def test_the_name_of_a_fifo_queue_ends_as_sqs_wants_it(cloud: Cloud) -> None:
    cloud.up(lambda: Resource("aws:sqs/queue:Queue", "it", {"fifoQueue": True}))

    assert cloud.state("it")["outputs"]["name"].endswith(".fifo")
