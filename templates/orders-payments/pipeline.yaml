name: ${prefix}orders-payments
owner: team-commerce
description: Joins orders and payments into a live table for support, and a lake for analytics.

vars:
  # Lets several copies share a cluster: --var prefix=test.
  prefix: ""
  data: data

# The topics keep everything, so the views can always be rebuilt.
topics:
  ${prefix}orders:
    partitions: 3
    key: order_id
    retention: forever
    schema: schemas/order.json
    events: [OrderPlaced]
    load: 1MB/s
  ${prefix}payments:
    partitions: 3
    key: order_id
    retention: forever
    schema: schemas/payment.json
    events: [PaymentAttempted]
    load: 1MB/s

sinks:
  ${prefix}lake:
    from: ${prefix}order_payment_status
    connector: iceberg
    mode: append                # one row for each change
    warehouse: ${data}/lake
    table: demo.order_payment_status
    commit.interval.ms: 2000

lint:
  # The short names are those of the tutorial. A shared cluster needs names such as raw.commerce.orders.
  topic-name: off
