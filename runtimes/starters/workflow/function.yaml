spec:
  durable: {}
