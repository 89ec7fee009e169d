-- A table hides a record that is processed twice. A count shows it.
CREATE SOURCE "${prefix}payment_events" (status TEXT) WITH (topic = '${prefix}payments');

CREATE MATERIALIZED VIEW "${prefix}payment_counts" AS
SELECT status, count(*) AS events FROM "${prefix}payment_events" GROUP BY status;
