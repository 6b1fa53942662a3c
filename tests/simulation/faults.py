"""Requests between simulated processes and their dependencies, and the faults that can hit them."""

KILL, PAUSE, FREEZE, ERROR, STALL = KINDS = ("kill", "pause", "freeze", "error", "stall")
"""A pause is about as long as a lease and a freeze much longer. A stall delays one request only."""

_WRITES = ("PUT", "POST", "PATCH", "DELETE")


class Network:
    """Delays each request, and injects a fault before or after its effect with the probability `rate`."""

    def __init__(self, scheduler):
        self.scheduler = scheduler
        self.kinds, self.rate = (), 0.0
        self.countdown = None
        """Number of fault opportunities on writes to skip before a fault is certain."""
        self.after_write = lambda: None
        """Called after each request that may have changed something, to check invariants."""
        self.background = None
        """The process in which a killed process's last request arrives."""

    def request(self, name, effect, error):
        """Return the result of `effect`, or raise `error` with or without the effect."""
        thread = self.scheduler.current
        if thread is None or thread.process is self.background:
            return effect()
        process, is_write = thread.process, name.startswith(_WRITES)
        self._delay(process)
        self._inject(process, name, is_write, error, effect if is_write else None)
        result = self._write(name, effect) if is_write else effect()
        self._inject(process, name, is_write, error, None)
        self._delay(process)
        return result

    def _write(self, name, effect):
        try:
            result = effect()
        except Exception as error:
            self.scheduler.log(f"{name}: {type(error).__name__}")
            raise
        self.scheduler.log(name)
        self.after_write()
        return result

    def _delay(self, process):
        random = self.scheduler.random
        process.sleep(random.uniform(0.001, 0.02) * (10 if random.random() < 0.2 else 1))

    def _inject(self, process, name, is_write, error, unsent):
        random = self.scheduler.random
        is_certain = is_write and self.countdown == 0
        if is_write and self.countdown is not None:
            self.countdown = self.countdown - 1 if self.countdown else None
        if not self.kinds or not (is_certain or random.random() < self.rate / (1 if is_write else 20)):
            return
        kind = random.choice(self.kinds)
        self.scheduler.log(f"fault at {name}: {kind}")
        if kind in (KILL, ERROR) and unsent and random.random() < 0.3 and not name.startswith("PUT"):
            self._deliver_late(name, unsent, random.choice((0.3, 30)) * random.random())
        if kind == KILL:
            process.kill()
        elif kind == ERROR:
            raise error
        elif kind == STALL:
            process.sleep(random.uniform(1, 30))
        else:
            process.pause(random.uniform(*((1, 30) if kind == PAUSE else (60, 200))))

    def _deliver_late(self, name, effect, seconds):
        """Let a request take effect although nobody waits for its response any more."""

        def arrive():
            self.background.sleep(seconds)
            try:
                self._write(f"{name}, late", effect)
            except AssertionError:
                raise
            except Exception:  # no caller receives the error
                return

        self.background.spawn(arrive)


class Client:
    """Passes the named methods of a fake through the network. Each maps to the name of its request."""

    def __init__(self, fake, network, error, **requests):
        self._fake, self._network, self._error, self._requests = fake, network, error, requests

    def __getattr__(self, attribute):
        method = getattr(self._fake, attribute)
        if attribute not in self._requests:
            return method
        name = self._requests[attribute]
        return lambda *args, **kwargs: self._network.request(
            name, lambda: method(*args, **kwargs), self._error
        )
