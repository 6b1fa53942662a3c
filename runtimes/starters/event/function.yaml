spec:
  on: [order.created]  # to send a test event: kn-lambda send order.created @event.json
