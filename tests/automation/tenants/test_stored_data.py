"""The keys of a tenant are found in groups, so that its deletion does not hold all of them."""

from unittest.mock import Mock

from automation.tenants import held_events, stored_data


def test_many_held_events_are_listed_one_group_at_a_time():
    folder = f"{held_events.FOLDER}acme/"
    keys = (f"{folder}pay/{number}" for number in range(2500))
    bucket = Mock(keys=lambda prefix, after="": keys if prefix == folder else iter(()))

    groups = filter(None, stored_data.find_keys(bucket, "acme"))

    assert (len(next(groups)), next(keys)) == (1000, f"{folder}pay/1000")
    assert [len(group) for group in groups] == [1000, 499]
