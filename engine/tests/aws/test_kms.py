from engine.tests.aws.cloud import Cloud, Resource


def test_recreates_key_scheduled_for_deletion(cloud: Cloud) -> None:
    def program() -> None:
        Resource("aws:kms/key:Key", "it", {"description": "state"})

    cloud.up(program)
    first = cloud.state("it")["id"]
    cloud.call("kms", "schedule_key_deletion", KeyId=first)

    cloud.refresh()
    cloud.up(program)

    assert cloud.state("it")["id"] != first
