CREATE FUNCTION fraud_score(cents BIGINT, payments_1h BIGINT, cents_1h BIGINT) RETURNS DOUBLE
LANGUAGE HTTP WITH (url = '${scorer}');

CREATE SOURCE scored_payments (
    event_id TEXT, customer_id BIGINT, cents BIGINT, payments_1h BIGINT, cents_1h BIGINT, score DOUBLE
) WITH (topic = 'serving.risk.scored-payments', format = 'json');

-- A score is committed with the position of its payment, so each payment gets exactly one.
INSERT INTO scored_payments
SELECT event_id, customer_id, cents, payments_1h, cents_1h, fraud_score(cents, payments_1h, cents_1h) AS score
FROM payment_features;
