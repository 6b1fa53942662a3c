# An evaluation setup for a single-node cluster, kept for existing stacks. For a new one, run `kn-lambda env up`.
config:
  knative-lambda:environment: dev
  knative-lambda:namespace: knative-lambda-try
  # The registry and storage from try.yaml. Nodes reach the registry on localhost, where plain HTTP is allowed.
  knative-lambda:registryAddress: localhost:5001
  knative-lambda:registryPushAddress: registry.knative-lambda-stores.svc.cluster.local:5001
  knative-lambda:registryInsecure: "true"
  knative-lambda:storageEndpoint: http://storage.knative-lambda-stores.svc.cluster.local:7070
  knative-lambda:storageRegion: us-east-1
  knative-lambda:storageAccessKeyId: try
  # Reduce the number of pods and operators, and the resources of builds.
  knative-lambda:eventingDelivery: amqp
  knative-lambda:observabilityEnabled: "false"
  knative-lambda:tlsEnabled: "false"
  knative-lambda:scanImage: none
  knative-lambda:buildRequestsMillicores: "100"
  knative-lambda:buildRequestsMib: "512"
