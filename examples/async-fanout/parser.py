"""Queries several sources concurrently. Shows the context, logging and retryable errors."""

import asyncio


class SourceBusy(Exception):
    """A source is temporarily unavailable. `retryable` makes the platform redeliver the event."""

    retryable = True


async def handler(event, context):
    sources = event["sources"]
    if not sources:
        raise ValueError("sources is empty; specify at least one")
    context.logger.info("asking %d sources", len(sources), extra={"sources": sources})
    async with asyncio.timeout(context.remaining_seconds() / 2):
        answers = await asyncio.gather(*(ask(source) for source in sources))
    return {
        "function": context.function_name,
        "cause": context.event.type,
        "answers": dict(zip(sources, answers, strict=True)),
    }


async def ask(source):
    """Simulate a network request."""
    await asyncio.sleep(0.01)
    if source == "busy":
        raise SourceBusy(f"{source} is busy; try again later")
    return len(source)
