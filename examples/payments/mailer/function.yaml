spec:
  on: [payment.received, invoice.overdue]
stages:
  # Only production writes to customers.
  staging:
    env: {REDIRECT_MAIL_TO: qa@example.com}
  pr-*:
    env: {REDIRECT_MAIL_TO: dev@example.com}
