"""Property tests for the build queue: limits hold, no capacity is wasted, and no build is lost."""

from collections import Counter

from hypothesis import given, settings
from hypothesis import strategies as st

from automation.events.model import FunctionId, Priority
from automation.functions.build_queue import BuildJob, BuildQueue
from automation.settings import BuildLimits
from tests.automation.factories import at
from tests.support.hypothesis_budget import examples


@st.composite
def queues(draw):
    jobs = tuple(
        BuildJob(
            name=f"job-{number}",
            function=FunctionId(draw(st.sampled_from("abc")), f"f{number}"),
            since=at(draw(st.integers(0, 5000))),
            priority=draw(st.sampled_from(Priority)),
            waits=draw(st.sampled_from([True, True, False])),
        )
        for number in range(draw(st.integers(0, 15)))
    )
    limits = BuildLimits(running=draw(st.integers(0, 6)), third_party=draw(st.integers(0, 4)), waiting=0)
    return BuildQueue(jobs=jobs, limits=limits)


def tenant_of(job):
    return job.function.third_party_id


def running_after(queue, admitted):
    return Counter(tenant_of(job) for job in queue.jobs if not job.waits or job in admitted)


@settings(max_examples=examples(100))
@given(queues())
def test_admitted_builds_stay_within_the_limits(queue):
    admitted, limits = queue.admissible(), queue.limits
    running = running_after(queue, admitted)

    for job in admitted:
        assert not limits.running or running.total() <= limits.running
        assert not limits.third_party or running[tenant_of(job)] <= limits.third_party


@settings(max_examples=examples(100))
@given(queues())
def test_a_build_waits_only_for_a_limit(queue):
    admitted, limits = queue.admissible(), queue.limits
    running = running_after(queue, admitted)

    for job in set(queue.order) - set(admitted):
        assert 0 < limits.running <= running.total() or 0 < limits.third_party <= running[tenant_of(job)]


@given(queues())
def test_order_has_every_waiting_build_once(queue):
    assert Counter(queue.order) == Counter(job for job in queue.jobs if job.waits)


@given(queues())
def test_the_tenant_with_the_fewest_builds_goes_next(queue):
    for position, job in enumerate(queue.order):
        running = running_after(queue, queue.order[:position])
        assert running[tenant_of(job)] == min(running[tenant_of(later)] for later in queue.order[position:])
