spec:
  http: {public: true}
  secrets: [WEBHOOK_KEY]
  emits: [payment.received]
  scaling: {maxReplicas: 10}
stages:
  pr-*:
    scaling: {maxReplicas: 1}
