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

-- A transaction reads its own writes, and a rollback undoes them.
CREATE TABLE accounts (id INT PRIMARY KEY, n INT, note TEXT)
CREATE TABLE history (n INT)
INSERT INTO accounts VALUES (1, 10, 'a'), (2, 20, 'b'), (3, 30, NULL)
INSERT INTO history VALUES (1)
BEGIN
DELETE FROM accounts WHERE id = 1
INSERT INTO accounts VALUES (4, 40, 'new')
UPDATE accounts SET n = n + 1
UPDATE accounts SET note = 'twice' WHERE n > 35 --! extended
COPY history FROM STDIN --! input '21\n41\n'
SELECT * FROM accounts ORDER BY id
SELECT n FROM accounts WHERE id = 4
SELECT n FROM accounts WHERE id = 1
SELECT id FROM accounts JOIN history USING (n) ORDER BY id
SELECT n FROM history WHERE n > 30
COPY (SELECT n FROM history ORDER BY n) TO STDOUT
TRUNCATE accounts
TRUNCATE history
SELECT count(*) FROM accounts
SELECT count(*) FROM history
ROLLBACK
SELECT * FROM accounts ORDER BY id
SELECT * FROM history

-- A savepoint undoes only the writes after it.
BEGIN
UPDATE accounts SET n = 0 WHERE id = 1
SAVEPOINT a
DELETE FROM accounts
TRUNCATE history
ROLLBACK TO a
INSERT INTO history VALUES (2)
SAVEPOINT b
COPY history FROM STDIN --! input '3\nx\n'
ROLLBACK TO b
INSERT INTO accounts VALUES (5, 50, 'gone')
DELETE FROM accounts WHERE id >= 3
RELEASE a
COMMIT AND CHAIN
INSERT INTO history VALUES (4)
ROLLBACK
SELECT * FROM accounts ORDER BY id
SELECT * FROM history ORDER BY n

-- A cursor has the rows of its start, and a table can be refilled.
BEGIN
INSERT INTO history VALUES (5)
DECLARE c CURSOR FOR SELECT n FROM history ORDER BY n
INSERT INTO history VALUES (6)
FETCH ALL c
CLOSE c
TRUNCATE history
INSERT INTO history VALUES (7)
TRUNCATE accounts
INSERT INTO accounts VALUES (1, 1, 'again')
COMMIT
SELECT * FROM history
SELECT * FROM accounts

-- An error undoes the writes, and so does the end of the connection.
BEGIN
DELETE FROM accounts
SELECT 1 / 0
COMMIT
BEGIN
DELETE FROM accounts

SELECT * FROM accounts

-- The rows of a dropped table don't come back.
CREATE TABLE brief (id INT PRIMARY KEY)
BEGIN
INSERT INTO brief VALUES (1)
DROP TABLE brief
CREATE TABLE brief (id INT PRIMARY KEY)
INSERT INTO brief VALUES (2)
COMMIT
SELECT * FROM brief

-- A node can't undo a definition, and says so.
BEGIN
DELETE FROM accounts
CREATE VIEW stays AS SELECT 1 AS one
ROLLBACK --! refused 0A000
SELECT * FROM accounts
