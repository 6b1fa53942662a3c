"""`kn-lambda`: the command line for functions. It uses the automation service's HTTP API.

  commands          what each command does: a file for a command, or for a group such as `runs`
  main              runs a command and returns the exit status
  command_list      the list of commands
  flags             their flags
  errors            exit statuses, and the error that ends a command
  output            results on standard output, messages on standard error
  hints             commands in messages, as they have to be typed
  prompts           what commands ask for at the terminal
  conditions        how a function is, as the service has judged it
  run_texts         runs as text
  trial_texts       the calls of a trial as text
  log_lines         log lines of functions, with their times and messages

  settings          the service's URL and token, from flags, variables, files, contexts or a local platform
  local_platforms   platforms on this machine, and which of them are the user's own
  client            requests to the service
  retries           when a request is sent again, and for how long
  response_errors   errors for its responses, and for those of what is before it
  proxies           the way there: directly, or through a proxy
  port_forwarding   the way into a cluster
  cluster           Kubernetes' API with the user's own rights, for Secrets
  plans             events that change a function, and their plans as text
  rollout           waits for builds and revisions
  restoration       brings all functions back after a loss
  event_data        the data of calls and events

  function_yaml     a folder's function.yaml
  function_names    names of functions, and those that folders give
  current_folder    the function of the current folder, where a command names none
  project_files     the files of a folder, and their archive
  gitignore         what .gitignore and .funcignore leave out of it, but for what a function needs
  missing_files     builds that failed for want of a file that was left out
  running_code      what a function runs with: the files that it has go on being sent
  monorepo_files    what a function needs of the folders around its own
  imports_above     what its sources import from the folders above, in each language
  package_json      package.json, and workspaces of npm, Yarn and pnpm
  function_folders  folders of functions, which are none
  durable_functions functions that are written with AWS's SDKs for durable ones
  stale_builds      compiled code that is older than its sources
  git               the commit that is deployed

  dev               runs a folder's function on this machine
  child_processes   programs that do not outlive this one
  versions          the version of this program beside that of the service
  platform_code     the platform's own packages, in a checkout or in the installed package
  installation      how this package was installed, and the command that adds the platform

Without the extra `platform` only packaging, pathspec and PyYAML are installed beside it. Commands import
their modules when they run, so that `--help` is fast.
"""
