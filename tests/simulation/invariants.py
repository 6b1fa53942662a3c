"""Invariants of a function, checked after every write and after faults have stopped."""

from automation.function_stacks.objects import uid_of
from automation.function_stacks.steps import differences
from automation.functions import access
from automation.functions.description import describe
from automation.functions.program import function_program
from tests.lifecycle import properties
from tests.simulation.knative import container_of

MAX_BLOCK_SECONDS = 20


class Invariants:
    """Each method raises AssertionError if an invariant is violated."""

    def __init__(self, platform):
        self._platform = platform
        self.acknowledged = []
        """Events whose reply says that they have taken effect."""
        self.may_be_deleted = True
        """Whether no gate forbids a deletion, or one was approved."""
        self._held, self._promoted = set(), set()
        """The stamps of the changes that had to wait for a replay test, and of those that a user promoted."""
        self._secret_version = 0
        """The version of the Secret at the last restart that was acknowledged."""
        self._emitted = {}
        self._checked = None

    def note_sent(self, command):
        replay_test = self._platform.state.replay_test
        if command.name == "promote-trial" and replay_test:
            self._promoted.add(dict(replay_test.candidate.configuration.env).get("STAMP"))

    def note_reply(self, command, reply, secret_version):
        """`secret_version` is that from before the command was sent."""
        if reply.status == "held":
            self._held.add(command.flags["STAMP"])
        if command.name in ("restart", "rotate") and reply.status == "updated":
            self._secret_version = max(self._secret_version, secret_version)

    def check_always(self):
        platform = self._platform
        state = platform.state
        if state is not self._checked:
            self._checked = state
            self._emitted |= {event.id: event.type for event in state.outbox}
            for event in self.acknowledged:
                assert state.has_handled(event.meta), (
                    f"the acknowledged event {event.meta.id} is not in the record"
                )
            assert self.may_be_deleted or not state.removed, "the function was deleted without approval"
        self._check_revisions()
        self._check_address()

    def _check_revisions(self):
        """Each `--try` has a stamp of its own, because the same settings may also be deployed untested."""
        passed = {pod.get("STAMP") for pod in self._platform.replay_tests.passed}
        if untested := self._held - passed - self._promoted:
            stamps = {revision.pod.get("STAMP") for revision in self._platform.knative.revisions.values()}
            assert not stamps & untested, "settings that did not pass their replay test went live"

    def _check_address(self):
        platform = self._platform
        knative, state, checkpoint = platform.knative, platform.state, platform.checkpoint
        mappings = knative.all("DomainMapping")
        # A request that arrives after its sender has lost the lease can create one. `check_settled` sees that
        # it is deleted again.
        recorded = set(map(uid_of, checkpoint.objects.values()))
        if not any(mapping["metadata"]["uid"] in recorded for mapping in mappings):
            return
        policy = access.current_policy(state)
        assert policy.public, "the address of a private function is open"
        pods = [revision.pod for revision in knative.serving]
        properties.check_address_is_guarded(pods)
        if state.rollout is None and not checkpoint.snapshot().is_ahead and policy.public.token_from:
            assert all(pod["http"] == "token" for pod in pods), (
                "the address is open without its authentication"
            )

    def check_conflict(self, began_at):
        """Check that an event that began at this time was not rejected because of a lease that is too old."""
        stored = self._platform.bucket.objects.get(self._platform.stack.checkpoint_key)
        assert stored is None or began_at - stored.at < MAX_BLOCK_SECONDS, (
            "a dead replica blocks the function"
        )

    def check_settled(self):
        """Check that the objects match the record, and that nothing waits for the platform."""
        platform = self._platform
        state, knative = platform.state, platform.knative
        components = function_program(state, platform.settings).components
        desired = {
            _key(resource.inputs): resource.inputs for part in components for resource in part.resources
        }
        live = {_key(live_object): live_object for live_object in knative.cluster.objects.values()}
        assert not live.keys() - desired.keys(), (
            f"the record does not have {sorted(live.keys() - desired.keys())}"
        )
        missing = {key for key in desired.keys() - live.keys() if key[0] != "Job" or state.build.is_live}
        assert not missing, f"the cluster does not have {sorted(missing)}"
        for key in (key for key in desired if key[0] != "Job"):
            assert not list(differences(desired[key], live[key], desired[key])), (
                f"{key} differs from the record"
            )
            assert desired[key].get("spec") == live[key].get("spec"), f"{key} has fields of another update"
        for deployment in (candidate for candidate in state.deployments if candidate.revision):
            image = container_of(knative.template(deployment.revision))["image"]
            assert image == deployment.image, (
                f"revision {deployment.number} names the revision of another one"
            )
        assert not (state.build and state.build.is_live), "a build never ends"
        assert not (state.replay_test and state.replay_test.is_running), "a replay test never ends"
        assert not (state.rollout and state.rollout.is_starting), "a rollout never ends"
        if not (state.rollout and state.rollout.failure):
            properties.check_history(knative, describe(state))
            properties.check_restarted(knative, self._secret_version)

    def check_emitted(self):
        """Check that the Broker has every event that was ever recorded for it."""
        lost = [kind for id, kind in self._emitted.items() if id not in self._platform.broker.received]
        assert not lost, f"recorded events were never sent: {lost}"


def _key(manifest):
    return manifest["kind"], manifest["metadata"]["name"]
