spec:
  http: {public: true}
  secrets: [WEBHOOK_KEY]
  answers: [payment.received]
  scaling: {maxReplicas: 10}
stages:
  pr-*:
    scaling: {maxReplicas: 1}
