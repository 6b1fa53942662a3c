"""`kn-lambda env up` and `env bundle`: the steps before and after a stack's update.

Everything that changes the cluster is in the Pulumi program, so `pulumi up` installs the same environment.

  command        selects the stack, and runs the steps in order
  project        creates the project folder, the state backend and the passphrase
  connection     connects to a stack's cluster
  choices        chooses a new stack's configuration from what the cluster has
  service_image  finds out whether the control plane's image must be built again
  update         runs the doctor and the update, including each step of a Knative upgrade
  preflight      runs the doctor before a first installation, and offers `amqp` to a small cluster
  progress       shows the update by part
  pod_watcher    reports why pods do not start
  readiness      checks that the control plane responds
  cli_context    configures `kn-lambda` for the environment
  bundle         writes the files and the image list for a site without internet access
  backup         runs `env backup`, and restores the stack and its storage for `env restore`
  backup_file    writes and reads the file of a backup
  buckets        copies objects between the storage and a backup
  control_plane  stops the control plane during a restore
  port_forward   replaces `kubectl port-forward` where kubectl is not installed
"""
