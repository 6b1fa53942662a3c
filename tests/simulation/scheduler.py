"""Simulated time and threads. A seed decides every interleaving, so a run repeats exactly.

Each thread is a greenlet that runs until it sleeps or waits. A `Process` is the `System` of one replica,
which can be paused and killed. Simulated clients of storage and the cluster sleep for their latency, so
threads interleave at every request.
"""

import heapq
import itertools
import random
import uuid
from collections import deque
from concurrent.futures import Executor, Future

import greenlet

from kn_common.system import System

EPOCH = 1_769_860_800.0


class Scheduler:
    """The clock and the run queue. Use it as a context manager, which unwinds the threads that are left."""

    def __init__(self, seed):
        self.random = random.Random(seed)
        self.now = EPOCH
        self.trace = []
        self._due = []
        self._order = itertools.count()
        self._threads = {}
        self._is_stopped = False
        self._main = greenlet.getcurrent()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        while self._threads:
            thread = next(iter(self._threads))
            del self._threads[thread]
            thread.process.is_alive = False
            thread.throw()

    @property
    def current(self):
        """The running thread; None in the code that drives the simulation."""
        thread = greenlet.getcurrent()
        return thread if isinstance(thread, Thread) else None

    def log(self, text):
        process = self.current.process.name if self.current else "-"
        self.trace.append(f"{self.now - EPOCH:9.3f} {process:8} {text}")

    def run(self, seconds):
        """Let time pass. An exception that ends a thread is raised here."""
        until = self.now + seconds
        while self._due and self._due[0][0] <= until and not self._is_stopped:
            at, _, thread, ticket = heapq.heappop(self._due)
            if ticket != thread.ticket or not thread.process.is_alive:
                continue
            self.now = at
            if thread.process.paused_until > at:
                self.wake(thread, thread.process.paused_until - at)
            else:
                thread.switch()
        self.now = until

    def stop(self):
        """Stop running threads, so that the trace ends here."""
        self._is_stopped = True

    def start(self, process, work):
        thread = Thread(self, process, work)
        self._threads[thread] = None
        self.wake(thread)
        return thread

    def wake(self, thread, after=0.0):
        """Schedule a thread, and cancel its earlier wake-up."""
        thread.ticket += 1
        heapq.heappush(self._due, (self.now + after, next(self._order), thread, thread.ticket))

    def suspend(self, timeout=None):
        """Block the running thread until it is woken, or until the timeout."""
        thread = self.current
        assert thread, "only a simulated thread can wait"
        if not thread.process.is_alive and thread not in self._threads:
            raise greenlet.GreenletExit  # it is being unwound, and must have no further effect
        if timeout is not None:
            self.wake(thread, max(timeout, 0.0))
        self._main.switch()


class Waiters:
    """Threads that wait for a change of one object."""

    def __init__(self, scheduler):
        self._scheduler = scheduler
        self._threads = {}

    def wait_for(self, predicate, timeout=None):
        scheduler = self._scheduler
        # A wait shorter than the clock's resolution would return at once, and its caller would spin.
        deadline = None if timeout is None else scheduler.now + (max(timeout, 1e-6) if timeout > 0 else 0)
        while not (result := predicate()) and (deadline is None or scheduler.now < deadline):
            self._threads[scheduler.current] = None
            scheduler.suspend(None if deadline is None else max(deadline - scheduler.now, 1e-6))
            self._threads.pop(scheduler.current, None)
        return result

    def notify(self):
        threads, self._threads = list(self._threads), {}
        self._scheduler.random.shuffle(threads)
        for thread in threads:
            self._scheduler.wake(thread)


class Thread(greenlet.greenlet):
    def __init__(self, scheduler, process, work):
        super().__init__(parent=scheduler._main)
        self.process, self.ticket = process, 0
        self._scheduler, self._work, self._ended = scheduler, work, Event(scheduler)

    def run(self):
        try:
            self._work()
        finally:
            self._scheduler._threads.pop(self, None)
            self._ended.set()

    def join(self, timeout=None):
        self._ended.wait(timeout)

    def is_alive(self):
        return not self._ended.is_set()


class Event:
    def __init__(self, scheduler):
        self._is_set, self._waiters = False, Waiters(scheduler)

    def set(self):
        self._is_set = True
        self._waiters.notify()

    def clear(self):
        self._is_set = False

    def is_set(self):
        return self._is_set

    def wait(self, timeout=None):
        return self._waiters.wait_for(self.is_set, timeout)


class Lock:
    def __init__(self, scheduler, is_reentrant=False):
        self._is_reentrant, self._waiters = is_reentrant, Waiters(scheduler)
        self._holder, self._depth = None, 0

    def acquire(self, blocking=True, timeout=-1):
        caller = greenlet.getcurrent()
        if not (self._is_reentrant and self._holder is caller):
            seconds = 0 if not blocking else None if timeout < 0 else timeout
            if not self._waiters.wait_for(lambda: not self._depth, seconds):
                return False
        self._holder, self._depth = caller, self._depth + 1
        return True

    def release(self):
        self._depth -= 1
        if not self._depth:
            self._holder = None
            self._waiters.notify()

    def __enter__(self):
        return self.acquire()

    def __exit__(self, *_):
        self.release()


class Condition(Lock):
    def __init__(self, scheduler):
        super().__init__(scheduler, is_reentrant=True)
        self._scheduler, self._notified, self._notifications = scheduler, Waiters(scheduler), 0

    def wait(self, timeout=None):
        depth, seen, self._depth = self._depth, self._notifications, 1
        self.release()
        was_notified = self._notified.wait_for(lambda: self._notifications != seen, timeout)
        self.acquire()
        self._depth = depth
        return was_notified

    def wait_for(self, predicate, timeout=None):
        deadline = None if timeout is None else self._scheduler.now + timeout
        while not (result := predicate()) and (deadline is None or self._scheduler.now < deadline):
            self.wait(None if deadline is None else deadline - self._scheduler.now)
        return result

    def notify_all(self):
        self._notifications += 1
        self._notified.notify()


class SimulatedFuture(Future):
    def __init__(self, scheduler):
        super().__init__()
        self._ended = Event(scheduler)
        self.add_done_callback(lambda _: self._ended.set())

    def result(self, timeout=None):
        self._ended.wait(timeout)
        return super().result(0)

    def exception(self, timeout=None):
        self._ended.wait(timeout)
        return super().exception(0)


class Pool(Executor):
    def __init__(self, process, threads):
        self._process, self._threads = process, threads
        self._queue, self._running, self._is_closed = deque(), 0, False
        self._idle = Waiters(process.scheduler)

    def submit(self, work, /, *args, **kwargs):
        if self._is_closed:
            raise RuntimeError("cannot schedule new futures after shutdown")
        future = SimulatedFuture(self._process.scheduler)
        self._queue.append((future, lambda: work(*args, **kwargs)))
        if self._running < self._threads:
            self._running += 1
            self._process.spawn(self._work)
        return future

    def _work(self):
        while self._queue:
            future, work = self._queue.popleft()
            if future.set_running_or_notify_cancel():
                try:
                    future.set_result(work())
                except Exception as error:
                    future.set_exception(error)
        self._running -= 1
        self._idle.notify()

    def shutdown(self, wait=True, *, cancel_futures=False):
        self._is_closed = True
        while cancel_futures and self._queue:
            self._queue.popleft()[0].cancel()
        if wait:
            self._idle.wait_for(lambda: not self._running)


class Process(System):
    """The system of one simulated process."""

    def __init__(self, scheduler, name):
        self.scheduler, self.name, self.random = scheduler, name, scheduler.random
        self.is_alive, self.paused_until = True, 0.0

    def kill(self):
        """End all threads at once. Unlike after an exception, no `finally` block runs."""
        self.scheduler.log(f"{self.name} is killed")
        self.is_alive = False
        self._yield_if_running()

    def pause(self, seconds):
        """Stop all threads, as a frozen node does. Clocks keep running."""
        self.scheduler.log(f"{self.name} is paused for {seconds:.0f} s")
        self.paused_until = self.scheduler.now + seconds
        self._yield_if_running()

    def _yield_if_running(self):
        if self.scheduler.current and self.scheduler.current.process is self:
            self.sleep(0)

    def time(self):
        return self.scheduler.now

    def monotonic(self):
        return self.scheduler.now - EPOCH + 1000

    def sleep(self, seconds):
        self.scheduler.suspend(seconds)

    def uuid(self):
        return uuid.UUID(int=self.random.getrandbits(128), version=4)

    def lock(self):
        return Lock(self.scheduler)

    def reentrant_lock(self):
        return Lock(self.scheduler, is_reentrant=True)

    def event(self):
        return Event(self.scheduler)

    def condition(self):
        return Condition(self.scheduler)

    def spawn(self, work, name=""):
        return self.scheduler.start(self, work)

    def executor(self, threads, name):
        return Pool(self, threads)
