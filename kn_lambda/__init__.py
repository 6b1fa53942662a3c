"""`kn-lambda`: the command line for functions. It uses the automation service's HTTP API.

  main              runs a command and returns the exit status
  command_list      the list of commands
  flags             their flags
  commands          what they do: a file for each subject
  errors            exit statuses, and the error that ends a command
  output            results on standard output, messages on standard error
  hints             commands in messages, as they have to be typed
  prompts           what commands ask for at the terminal
  conditions        how a function is, as the service has judged it
  run_texts         runs and the calls of trials as text

  settings          the service's URL and token, from flags, variables, files, contexts or a local platform
  local_platforms   platforms on this machine, and which of them are the user's own
  client            requests to the service
  responses         what comes back, its errors, and when a request is sent again
  proxies           the way there: directly, or through a proxy
  port_forwarding   the way into a cluster
  cluster           Kubernetes' API with the user's own rights, for Secrets
  plans             events that change a function, and their plans as text
  rollout           waits for builds and revisions
  restoration       brings all functions back after a loss
  event_data        the data of calls and events

  function_yaml     a folder's function.yaml
  function_names    names of functions, and those that folders give
  function_folders  folders of functions, which are none
  uploads           sends a folder's code
  project_files     the files of a folder, and their archive
  gitignore         what .gitignore and .funcignore leave out of it, but for what a function needs
  running_code      what a function runs with: the files that it has go on being sent
  monorepo_files    what a function needs of the folders around its own
  imports_above     what its sources import from the folders above, in each language
  package_json      package.json, and workspaces of npm, Yarn and pnpm
  durable_functions functions that are written with AWS's SDKs for durable ones
  git               runs Git; the commit that is deployed

  dev_process       runs a folder's function on this machine
  dev_packages      installs its packages
  file_changes      notices when its files change
  child_processes   programs that do not outlive this one
  platform_code     the platform's own packages, in a checkout or in the installed package

Without the extra `platform` only packaging, pathspec and PyYAML are installed beside it. What takes time to
import is imported where it is needed, so that commands start fast.
"""
