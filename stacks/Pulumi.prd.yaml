# The configuration of the stack prd. See docs/reference/stack-keys.md.
config:
  knative-lambda:environment: prd
  # To keep images and buckets in AWS, set the next two keys. For other providers, see registryAddress and storageEndpoint.
  # knative-lambda:awsAccountId: "123456789012"
  # aws:allowedAccountIds: '["123456789012"]'
  aws:region: us-west-2
