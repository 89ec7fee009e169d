CREATE FUNCTION fraud_score(cents BIGINT, payments_1h BIGINT, cents_1h BIGINT) RETURNS DOUBLE
LANGUAGE HTTP WITH (url = '${scorer}');

CREATE SOURCE scored_payments (
    event_id TEXT, customer_id BIGINT, cents BIGINT, payments_1h BIGINT, cents_1h BIGINT, score DOUBLE
) WITH (topic = 'serving.risk.scored-payments', format = 'json');

-- `mainstem redrive` puts a refused payment back into this view's topic. In that of the features, it would reach the training set twice.
CREATE MATERIALIZED VIEW payments_to_score WITH (topic = 'curated.risk.payments-to-score') AS
SELECT event_id, customer_id, cents, payments_1h, cents_1h FROM payment_features;

-- A score is committed with the position of its payment, so each payment gets exactly one.
INSERT INTO scored_payments
SELECT event_id, customer_id, cents, payments_1h, cents_1h, fraud_score(cents, payments_1h, cents_1h) AS score
FROM payments_to_score;
