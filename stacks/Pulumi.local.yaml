# The local platform. `make run` supplies the loopback addresses and the storage credentials.
config:
  knative-lambda:environment: local
  knative-lambda:functionSharedSources: "*" # the local platform has a single user
