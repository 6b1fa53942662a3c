from tests.emulator.apiserver.client import Api, allow, may, review


def test_an_account_can_ask_what_it_may(api: Api, bot: Api):
    allow(api, resources=["configmaps"], verbs=["get"])

    def asked(verb: str) -> bool:
        attributes = {"verb": verb, "resource": "configmaps", "namespace": api.namespace}
        answer = review(bot, "SelfSubjectAccessReview", {"resourceAttributes": attributes})
        assert answer.status == 201
        return answer.body["status"]["allowed"]

    assert asked("get") is True
    assert asked("delete") is False


def test_only_the_administrator_can_ask_what_others_may(api: Api, bot: Api):
    allow(api, resources=["configmaps"], verbs=["get"])

    assert may(api, "get", "configmaps") is True
    assert may(api, "delete", "configmaps") is False
    assert review(bot, "SubjectAccessReview", {"user": "x"}).status == 403
