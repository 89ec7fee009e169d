-- A payment may arrive up to a second after a newer one. Its score waits that long.
CREATE SOURCE payments (
    event_id TEXT NOT NULL, event_time TIMESTAMP, customer_id BIGINT NOT NULL, cents BIGINT NOT NULL,
    WATERMARK FOR event_time AS event_time - INTERVAL '1' SECOND
) WITH (topic = 'raw.risk.payments', format = 'json');

-- The only definition of the features. A row has what was known at the time of its payment, and nothing later.
-- Features must not wait for a partition without payments, so idle.timeout skips it. Its next payments can be late.
CREATE MATERIALIZED VIEW payment_features
WITH (topic = 'curated.risk.payment-features', idle.timeout = '${idle}', dedupe.within = '10 minutes') AS
WITH distinct_payments AS (SELECT DISTINCT ON (event_id) event_id, event_time, customer_id, cents FROM payments)
SELECT event_id, event_time, customer_id, cents,
    count(*) OVER last_hour AS payments_1h,
    sum(cents) OVER last_hour AS cents_1h
FROM distinct_payments
WINDOW last_hour AS (PARTITION BY customer_id ORDER BY event_time RANGE INTERVAL '1' HOUR PRECEDING);

-- Applications read this by key. The features are those of the customer's last payment, and as_of gives their age.
CREATE MATERIALIZED VIEW customer_features WITH (topic = 'serving.risk.customer-features') AS
SELECT DISTINCT ON (customer_id) customer_id, event_time AS as_of, payments_1h, cents_1h
FROM payment_features
ORDER BY customer_id, event_time DESC;
