"""The list of commands and their functions. It imports nothing, so that `--help` is fast."""

COMMANDS = {
    "init": ("create a folder with a function to start from", "init:init"),
    "dev": ("run a folder's function locally, and restart it when a file changes", "dev:dev"),
    "deploy": ("build and deploy folders; prints the functions' URLs", "deploy_folders:deploy_folders"),
    "plan": ("show what `deploy` would change", "deploy:plan"),
    "trial": ("show how past calls fared with what `deploy --try` has built", "changes:trial"),
    "approve": ("approve a pending plan; without a plan: list the pending ones", "changes:approve"),
    "reject": ("reject a pending plan", "changes:reject"),
    "invoke": ("call a function; prints its response", "calls:invoke"),
    "send": ("send an event; prints who takes it, or the response", "calls:send"),
    "logs": ("print the logs of a function's instances", "logs:logs"),
    "build": ("list, cancel and retry builds, and print their logs", ""),
    "build ls": ("list builds", "build:list_builds"),
    "build logs": ("print a build's log until the build ends", "build:logs"),
    "build cancel": ("cancel a build", "build:cancel"),
    "build retry": ("retry a build", "build:retry"),
    "ls": ("list functions", "functions:list_functions"),
    "get": ("show a function's status, and the next step", "functions:get"),
    "history": ("list a function's revisions and their events", "functions:history"),
    "events": ("list a function's events and their results", "functions:events"),
    "rollback": ("restore an earlier revision, configuration included", "changes:rollback"),
    "restart": ("replace a function's instances, without a build", "restart:restart"),
    "promote": ("send more traffic to the newest revision, or roll out what was tried", "changes:promote"),
    "diff": ("compare two revisions, or find changes by others", "diff:diff"),
    "why": ("show the event, code and build of a revision", "functions:why"),
    "runs": ("calls, Jobs and durable functions: see what happened, answer, cancel, try again", ""),
    "runs ls": ("list them, the latest first", "runs:list_runs"),
    "runs show": ("one of them: error, place in the code, steps, log lines, result", "runs:show"),
    "runs logs": ("print its log", "runs:logs"),
    "runs cancel": ("cancel a Job, or the run of a durable function", "runs:cancel"),
    "runs retry": ("run it again, with the revision that runs now", "runs:retry"),
    "runs callback": ("answer what the run of a durable function waits for", "runs:callback"),
    "runs check": ("durable runs that wait: say which could go on with the newest code", "runs_check:check"),
    "runs move": ("let those go on with it", "runs_check:move"),
    "secret": ("keep secret values for functions' variables in the cluster", ""),
    "secret set": (
        "store a value, typed or from standard input, and restart the functions that use it",
        "secret:set_value",
    ),
    "secret ls": ("list the keys, without their values", "secret:list_keys"),
    "secret rm": ("delete a value", "secret:remove"),
    "dead": ("list, replay and delete undeliverable events", ""),
    "dead ls": ("list dead letters", "dead:list_letters"),
    "dead show": ("show a dead letter", "dead:show"),
    "dead replay": ("send dead letters again", "dead:replay"),
    "dead purge": ("delete dead letters", "dead:purge"),
    "delete": ("delete functions", "changes:delete"),
    "context": ("list and select automation services", ""),
    "context ls": ("list contexts", "context:list_contexts"),
    "context use": ("select a context", "context:use"),
    "context set": ("name a service", "context:set_context"),
    "context rm": ("forget one", "context:remove"),
    "console": ("open the service's console in a browser", "console:console"),
    "login": ("store a token from standard input for the current context", "context:login"),
    "doctor": ("check the connection to the service, and suggest remedies", "doctor:doctor"),
    "completion": ("print a completion script for a shell", "completion:completion"),
    "run": ("run a platform on this machine until Ctrl-C", "env:run"),
    "demo": ("start a local platform, deploy every example, print the durations, and stop", "env:demo"),
    "env": ("environments in clusters: new, doctor, up, restore, destroy, config and more", "env:env"),
    "env restore": (
        "bring all functions back after a loss of cluster, namespace or images",
        "env_restore:restore",
    ),
}
"""Commands by name: the help, and `module:function` of `kn_lambda.commands`.

A group of commands has no function.
"""

ALIASES = {
    "up": "deploy",
    "list": "ls",
    "status": "get",
    "rm": "delete",
    "build list": "build ls",
    "dead list": "dead ls",
    "runs list": "runs ls",
    "context list": "context ls",
    "secret list": "secret ls",
}


def overview(group: str = "") -> str:
    """Return the help of all commands, or of a group."""
    inside = f"{group} " if group else ""
    names = [name for name in COMMANDS if name.startswith(inside) and " " not in name[len(inside) :]]
    listed = "\n".join(f"  {name[len(inside) :]:<12}{COMMANDS[name][0]}" for name in names)
    title = "Deploy and operate functions on Kubernetes."
    if group:
        text = COMMANDS[group][0]
        title = f"{text[0].upper()}{text[1:]}."
    return (
        f"usage: kn-lambda {inside}COMMAND [...]\n\n{title}\n\n{listed}\n\n"
        f"`kn-lambda {inside}COMMAND --help` describes a command."
    )
