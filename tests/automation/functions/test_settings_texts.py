"""What the page of a function says of how it runs."""

from automation.functions.settings_texts import settings_of


def test_settings_are_told_in_words_and_defaults_are_left_out():
    said = dict(
        settings_of(
            {
                "min_scale": 1,
                "max_scale": 5,
                "cpu_limit": "0.5",
                "memory_limit": "256Mi",
                "timeout_seconds": 30,
                "connections": ["mail", "orders-db"],
                "schedules": [{"name": "nightly", "schedule": "0 2 * * *", "time_zone": None}],
                "env": {"CURRENCY": "CHF", "HANDLER_EVENT": "1"},
                "secrets": [{"name": "KEY", "secret": "shop", "key": "api"}],
                "rollout": {"steps": [10], "pause_seconds": 60},
            }
        )
    )

    assert said == {
        "Instances": "at least 1, at most 5",
        "Each instance": "0.5 cores, 256Mi of memory",
        "A call may take": "30 s",
        "Connections": "mail, orders-db",
        "Schedule nightly": "0 2 * * * (UTC)",
        "CURRENCY": "CHF",
        "KEY": "from the Secret shop, entry api",
        "New revisions get": "10 %, 100 % of the calls, every 60 s",
    }
    assert list(settings_of({})) == []
