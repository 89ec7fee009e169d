name: fraud-features
owner: team-risk
description: Computes features for each payment, has a service score it, and keeps the same features as a training set.

vars:
  data: data
  # Where service/score.py listens. For this address, start the node with MAINSTEM_HTTP_SINK_NETWORKS=127.0.0.1.
  scorer: http://127.0.0.1:8700/
  # How long a silent partition may hold scores back.
  idle: 1 second

topics:
  raw.risk.payments:
    partitions: 3
    key: customer_id
    retention: 30d
    schema: schemas/payment.json
    events: [PaymentRequested]
    load: 1MB/s
  serving.risk.scored-payments:
    partitions: 3
    key: customer_id
    retention: 30d
    load: 1MB/s

sinks:
  # The very rows that the service gets, so training and scoring can't drift apart.
  training_set:
    from: payment_features
    connector: iceberg
    warehouse: ${data}/lake
    table: risk.training_set
    commit.interval.ms: 2000
