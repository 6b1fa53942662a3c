"""Collects the defects that the control plane's background tasks log instead of raising them."""

import contextlib
import logging


@contextlib.contextmanager
def collect_logged_errors():
    """Yield a list that receives each logged exception. Nothing is printed."""
    errors, logger, handler = [], logging.getLogger("automation"), logging.Handler()
    handler.emit = lambda record: record.exc_info and errors.append(repr(record.exc_info[1]))
    logger.addHandler(handler)
    propagated, logger.propagate = logger.propagate, False
    try:
        yield errors
    finally:
        logger.removeHandler(handler)
        logger.propagate = propagated
