-- Each spelling shows in the setting, and refuses a write.
BEGIN READ ONLY
SHOW transaction_read_only
INSERT INTO readings (id) VALUES (10)

START TRANSACTION ISOLATION LEVEL SERIALIZABLE, READ ONLY, DEFERRABLE
SHOW transaction_read_only
INSERT INTO readings (id) VALUES (11)

BEGIN
SET TRANSACTION READ ONLY
SHOW transaction_read_only
INSERT INTO readings (id) VALUES (12)

BEGIN
SET transaction_read_only = on
SHOW transaction_read_only
INSERT INTO readings (id) VALUES (13)

BEGIN
SET LOCAL transaction_read_only TO 'true'
SHOW transaction_read_only
INSERT INTO readings (id) VALUES (14)

BEGIN
SELECT set_config('transaction_read_only', 'on', true)
SHOW transaction_read_only
INSERT INTO readings (id) VALUES (15)

SET default_transaction_read_only = on
SHOW transaction_read_only
INSERT INTO readings (id) VALUES (16)

SET SESSION default_transaction_read_only TO 1
BEGIN
SHOW transaction_read_only
INSERT INTO readings (id) VALUES (17)

SET SESSION CHARACTERISTICS AS TRANSACTION READ ONLY
SHOW transaction_read_only
INSERT INTO readings (id) VALUES (18)

SELECT set_config('default_transaction_read_only', 'yes', false) --! accepted
SHOW transaction_read_only
INSERT INTO readings (id) VALUES (19)

--! options -c default_transaction_read_only=on
SHOW transaction_read_only
INSERT INTO readings (id) VALUES (20)

--! options --default-transaction-read-only=true
SHOW transaction_read_only
INSERT INTO readings (id) VALUES (21)

BEGIN READ ONLY
COMMIT AND CHAIN
SHOW transaction_read_only
INSERT INTO readings (id) VALUES (22)

-- Every kind of change is refused.
SET default_transaction_read_only = on
SELECT current_setting('transaction_read_only'), setting FROM pg_settings WHERE name = 'default_transaction_read_only'
DELETE FROM readings WHERE id = 1
INSERT INTO readings (id) VALUES (30) --! extended
COPY readings (id) FROM STDIN --! input '31\n'
CREATE TABLE t (id BIGINT PRIMARY KEY)
CREATE VIEW v AS SELECT id FROM events
CREATE MATERIALIZED VIEW m AS SELECT id FROM events
CREATE INDEX i ON events (city)
ALTER VIEW paid RENAME TO unpaid
REFRESH MATERIALIZED VIEW sales
DROP VIEW paid
DROP TABLE readings
COPY (SELECT id FROM readings ORDER BY id) TO STDOUT
DECLARE c CURSOR WITH HOLD FOR SELECT 1

-- The ways back
BEGIN READ ONLY
COMMIT
INSERT INTO readings (id) VALUES (40)
SET default_transaction_read_only = on
BEGIN READ WRITE
SHOW transaction_read_only
INSERT INTO readings (id) VALUES (41)
COMMIT
SHOW transaction_read_only
RESET default_transaction_read_only
INSERT INTO readings (id) VALUES (42)
SET SESSION CHARACTERISTICS AS TRANSACTION READ ONLY
SET SESSION CHARACTERISTICS AS TRANSACTION READ WRITE
INSERT INTO readings (id) VALUES (43)
BEGIN READ ONLY
SELECT 1 AS one
SET TRANSACTION READ WRITE
ROLLBACK
SET default_transaction_read_only = maybe

-- A reset returns to the connection's options.
--! options -c default_transaction_read_only=on
RESET ALL
INSERT INTO readings (id) VALUES (50)
DISCARD ALL
INSERT INTO readings (id) VALUES (51)
SELECT id FROM readings ORDER BY id
