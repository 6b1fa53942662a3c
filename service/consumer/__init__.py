"""Consumer: delivers events from RabbitMQ in installations without Knative Eventing.

Its metrics are `knative_lambda_deliveries_total` by `receiver` and `outcome`,
`knative_lambda_delivery_retries_total`, `knative_lambda_delivery_seconds`,
`knative_lambda_deliveries_under_way`, and `knative_lambda_consuming`, which is 0 while RabbitMQ is
unavailable.
"""
