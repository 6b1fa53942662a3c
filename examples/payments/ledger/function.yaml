spec:
  on: [payment.received]
