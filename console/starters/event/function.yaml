spec:
  on: [order.created]  # to send one: kn-lambda send order.created @event.json
