-- After an error, a transaction refuses everything but its end.
BEGIN
SELECT 1 / 0
SELECT 1
SELECT 1 --! extended
INSERT INTO readings (id) VALUES (10)
SHOW timezone
SET application_name = 'a'
SAVEPOINT s
BEGIN
COPY readings TO STDOUT
COMMIT
SELECT count(*) FROM readings

START TRANSACTION
SELEC 1
;
ROLLBACK
BEGIN WORK
SELECT * FROM nope --! extended
END
BEGIN TRANSACTION
SHOW nope
ABORT

-- An error skips the rest of its message.
BEGIN; SELECT 1 / 0; INSERT INTO readings (id) VALUES (11); COMMIT
ROLLBACK; SELECT count(*) FROM readings
SELECT 1 / 0; INSERT INTO readings (id) VALUES (12)
SELECT count(*) FROM readings

-- Savepoints
BEGIN
SAVEPOINT a
SAVEPOINT "B"
SELECT 1 / 0
RELEASE a
ROLLBACK TO SAVEPOINT nope
ROLLBACK TO "B"
SELECT 1 AS one
SELECT 1 / 0
ROLLBACK TRANSACTION TO SAVEPOINT A
ROLLBACK TO "B"
ROLLBACK TO a
RELEASE SAVEPOINT a
ROLLBACK TO a
ROLLBACK
SAVEPOINT a --! accepted
RELEASE a --! accepted
ROLLBACK TO a --! accepted

-- A write before the savepoint stays.
BEGIN
INSERT INTO readings (id) VALUES (13)
SAVEPOINT a
SELECT 1 / 0
ROLLBACK TO a
COMMIT
SELECT id FROM readings ORDER BY id

COMMIT
ROLLBACK
BEGIN
BEGIN
COMMIT AND CHAIN
ROLLBACK AND CHAIN
DISCARD ALL --! accepted
ROLLBACK AND NO CHAIN

-- Settings follow the transaction.
BEGIN
SET application_name = 'undone'
ROLLBACK
SHOW application_name
BEGIN
SET application_name = 'kept'
SET LOCAL application_name = 'local'
SHOW application_name
COMMIT
SHOW application_name
BEGIN
SELECT set_config('application_name', 'local', true)
SAVEPOINT a
SET application_name = 'undone'
ROLLBACK TO a
SHOW application_name
COMMIT
SHOW application_name

BEGIN ISOLATION LEVEL REPEATABLE READ
SHOW transaction_isolation --! gives read committed
COMMIT
SHOW TRANSACTION ISOLATION LEVEL

-- A node can't undo a write, and says so.
BEGIN
INSERT INTO readings (id) VALUES (14)
ROLLBACK --! refused 0A000
