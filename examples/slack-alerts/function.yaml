spec:
  on:
    - io.knative.lambda.notification.alert.warning
    - io.knative.lambda.notification.alert.info
  secrets: [SLACK_WEBHOOK_URL]
