name: microservice-fanout
owner: team-orders
description: The order service publishes each event once, and three services read it independently.

topics:
  # All events of an order share one topic and one key, so no service reads a payment before its order.
  # A relay publishes them from the table in service/outbox.sql.
  raw.sales.orders:
    events: [OrderPlaced, OrderPaid, OrderCancelled]
    key: order_id
    partitions: 6               # each service can run up to six consumers
    load: 2MB/s
    retention: 14d              # a service can be down this long without losing events
    schema: schemas/order-event.json
    contract: divert            # a rejected event would block the outbox
    consumers: [billing, shipping, email]

quality:
  order_events:
    - range: {column: amount, min: 0}
