# This folder describes the whole pipeline. Keep it in Git.
name: shop                      # unique in the cluster: apply replaces the pipeline of this name
owner: team-shop
description: Adds up the orders of each customer.

# Values that differ between machines. To change one: --var data=/srv/shop
vars:
  data: data

# A topic stores events in order. Its name is stage.domain.entity.
topics:
  raw.shop.orders:
    events: [OrderPlaced]       # facts, in the past tense
    key: order_id               # events with the same key stay in order
    partitions: 3               # up to three consumers can share the work
    load: 1MB/s                 # the expected peak
    retention: 7d               # how far back a consumer can read
    schema: schemas/order.json
    contract: reject            # the node rejects events that don't fit the schema

# The views are in sql/. A sink copies a view to another system.
sinks:
  report:
    from: customer_totals
    connector: sqlite
    path: ${data}/shop.db

# A row that breaks a rule raises an alert.
quality:
  placed_orders:
    - range: {column: amount, max: 10000}
