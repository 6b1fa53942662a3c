"""The list of commands and their functions. It imports nothing, so that `--help` is fast."""

COMMANDS = {
    "init": ("create a function folder from a template", "init:init"),
    "dev": ("run functions locally and restart them when a file changes", "dev:dev"),
    "deploy": (
        "deploy a function, or all functions in a folder as one release",
        "deploy_folders:deploy_folders",
    ),
    "plan": ("show what `deploy` would change", "deploy_folders:plan_folder"),
    "replay-test": (
        "show the results of the replay test that `deploy --replay-test` started",
        "changes:show_replay_test",
    ),
    "approve": ("approve a plan, or list the plans that are pending approval", "changes:approve"),
    "reject": ("reject a plan that is pending approval", "changes:reject"),
    "invoke": ("invoke a function and print its response", "invoke:invoke"),
    "send": ("send a CloudEvent and print its subscribers or the response", "invoke:send"),
    "logs": ("print the logs of a function, or of all functions of a stage", "logs:logs"),
    "build": ("list, cancel and retry builds, and print their logs", ""),
    "build ls": ("list builds", "build:list_builds"),
    "build logs": ("print a build's log until the build ends", "build:logs"),
    "build cancel": ("cancel a build", "build:cancel"),
    "build retry": ("retry a build", "build:retry"),
    "ls": ("list functions", "functions:list_functions"),
    "describe": ("show a function's status and configuration", "functions:describe"),
    "history": ("list a function's revisions and the events that created them", "functions:history"),
    "events": ("list a function's events and their results", "functions:events"),
    "releases": ("list a stage's releases with their commits and functions", "releases:list_releases"),
    "rollback": ("roll back a function to an earlier revision, or undo a release", "releases:rollback"),
    "restart": ("replace a function's instances without a build", "restart:restart"),
    "upgrade": (
        "move functions to a new runtime or base image, and roll out those that respond as before",
        "upgrade:upgrade",
    ),
    "promote": ("send more traffic to a canary, or roll out a replay-tested build", "changes:promote"),
    "diff": ("compare two revisions, or detect drift", "diff:diff"),
    "why": ("show the event, code and build that produced a revision", "functions:why"),
    "runs": ("inspect, cancel and retry invocations, Jobs and durable runs", ""),
    "runs ls": ("list runs, newest first", "runs:list_runs"),
    "runs show": ("show a run's error, steps, logs and result, or what happened to an event", "runs:show"),
    "runs logs": ("print a run's log", "runs:logs"),
    "runs cancel": ("cancel a Job or a durable run, or dismiss a failed invocation", "runs:cancel"),
    "runs retry": ("retry a run on the function's current revision", "runs_retry:retry"),
    "runs callback": ("send a result or an error to a durable run that awaits a callback", "runs:callback"),
    "runs check": (
        "check which waiting durable runs are compatible with the latest revision",
        "runs_check:check",
    ),
    "runs move": ("move compatible durable runs to the latest revision", "runs_check:move"),
    "secret": ("manage secret environment variables", ""),
    "secret set": (
        "store a secret from a prompt or standard input, and restart the functions that use it",
        "secret:set_value",
    ),
    "secret import": (
        "store the secrets in a .env file, and restart each function that uses them once",
        "secret:import_file",
    ),
    "secret ls": ("list the keys of secrets, without their values", "secret:list_keys"),
    "secret rm": ("delete a secret", "secret:remove"),
    "token": ("create, list and revoke API tokens", ""),
    "token create": ("create a token and print it", "token:create"),
    "token ls": ("list the tokens that `token create` has created", "token:list_tokens"),
    "token revoke": ("revoke a token and the tokens that it created", "token:revoke"),
    "audit": ("list the changes that tokens and people have made", "audit:list_events"),
    "tenants": ("list tenants with their usage and quotas", "tenants:list_tenants"),
    "tenant": ("set the quotas of a tenant, and suspend or delete it", ""),
    "tenant set": ("create a tenant or override its quotas", "tenant:set_tenant"),
    "tenant suspend": ("stop all functions of a tenant and hold their events", "tenant:suspend"),
    "tenant resume": ("resume a suspended tenant", "tenant:resume"),
    "tenant delete": ("delete a tenant with all of its stages and data", "tenant:delete"),
    "pause": ("stop a function and hold its events", "tenant:pause_function"),
    "resume": ("resume a paused function", "tenant:resume_function"),
    "backlog": ("manage the events that wait for a function", ""),
    "backlog purge": ("delete a function's waiting events, or a tenant's outcomes", "backlog:purge"),
    "dlq": ("inspect, replay and purge the dead-letter queue", ""),
    "dlq ls": ("list dead letters", "dlq:list_dead_letters"),
    "dlq show": ("show a dead letter", "dlq:show"),
    "dlq replay": ("replay dead letters", "dlq:replay"),
    "dlq purge": ("delete dead letters", "dlq:purge"),
    "delete": ("delete functions", "changes:delete"),
    "stage": ("list and delete stages, such as staging or the preview of a pull request", ""),
    "stage ls": ("list stages and when they expire", "stage:list_stages"),
    "stage delete": ("delete a stage with its functions and secrets", "stage:delete"),
    "context": ("manage contexts, which are named connections to control planes", ""),
    "context ls": ("list contexts", "context:list_contexts"),
    "context use": ("set the current context", "context:use"),
    "context set": ("create or update a context", "context:set_context"),
    "context rm": ("delete a context", "context:remove"),
    "console": ("open the web console in a browser", "console:console"),
    "login": ("store a token from standard input in the current context", "context:login"),
    "doctor": ("diagnose the connection to the control plane and suggest fixes", "doctor:doctor"),
    "completion": ("print a shell completion script", "completion:completion"),
    "run": ("run the local platform until Ctrl-C, or a temporary one for a command", "env:run"),
    "demo": ("start the local platform, deploy every example, print the timings, and stop", "env:demo"),
    "env": (
        "manage cluster environments: up, new, doctor, test, backup, restore, destroy, config and more",
        "env:env",
    ),
    "env test": (
        "deploy a temporary function, invoke it directly and by an event, read its log, and delete it",
        "env_test:run_smoke_test",
    ),
    "env restore": (
        "restore all functions after the loss of a cluster, a namespace, images or the in-cluster storage",
        "env_restore:restore",
    ),
}
"""Maps each command name to its help text and its `module:function` in `kn_lambda.commands`.

A command group has no function.
"""

SECTIONS = {
    "Everyday commands": ("init", "dev", "deploy", "invoke", "logs", "ls", "describe", "secret", "rollback"),
    "Plan and roll out changes": (
        "plan",
        "approve",
        "reject",
        "replay-test",
        "promote",
        "releases",
        "restart",
        "upgrade",
        "delete",
        "stage",
    ),
    "Inspect and troubleshoot": ("runs", "build", "history", "diff", "why", "events", "console", "doctor"),
    "Send and recover events": ("send", "dlq", "backlog"),
    "Configure the CLI": ("context", "login", "completion"),
    "Run and administer a platform": (
        "run",
        "demo",
        "env",
        "token",
        "audit",
        "tenants",
        "tenant",
        "pause",
        "resume",
    ),
}
"""The top-level commands by task, in the order of `kn-lambda --help`."""

_WITHOUT_STAGE = (
    "init",
    "token",
    "audit",
    "tenants",
    "tenant",
    "stage",
    "context",
    "login",
    "completion",
    "run",
    "demo",
    "env",
)
STAGE_COMMANDS = frozenset(name for name in COMMANDS if name.split()[0] not in _WITHOUT_STAGE) | {"env test"}
"""The commands that act on the stage that `--stage` selects."""

ALIASES = {
    "up": "deploy",
    "list": "ls",
    "status": "describe",
    "rm": "delete",
    "build list": "build ls",
    "dlq list": "dlq ls",
    "runs list": "runs ls",
    "context list": "context ls",
    "secret list": "secret ls",
    "stage list": "stage ls",
    "stage rm": "stage delete",
    "token list": "token ls",
}
"""The names that other tools have for these commands."""


def overview(group: str = "") -> str:
    """Return the help text for all commands, or for a command group."""
    prefix = f"{group} " if group else ""
    if group:
        text = COMMANDS[group][0]
        title = f"{text[0].upper()}{text[1:]}."
        listing = _format_commands(tuple(name for name in COMMANDS if name.startswith(prefix)))
    else:
        title = "Deploy and operate functions on Kubernetes."
        listing = "\n\n".join(f"{heading}:\n{_format_commands(names)}" for heading, names in SECTIONS.items())
    return (
        f"usage: kn-lambda {prefix}COMMAND [...]\n\n{title}\n\n{listing}\n\n"
        f"Run `kn-lambda {prefix}COMMAND --help` for details of a command."
    )


def _format_commands(names: tuple[str, ...]) -> str:
    return "\n".join(f"  {name.rpartition(' ')[2]:<13}{COMMANDS[name][0]}" for name in names)
