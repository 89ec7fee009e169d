-- mixed.txt, read in two ways. The sources o and p are those of ../time.mainstem.sql.
CREATE SOURCE mixed (
    id BIGINT NOT NULL, "Kind" TEXT, n INT, price DECIMAL(12,2), ok BOOLEAN, at TIMESTAMP, day DATE, place ROW<city TEXT, zip INT>, tags ARRAY<TEXT>, twice AS n * 2
);
CREATE TABLE latest (id BIGINT PRIMARY KEY, "Kind" TEXT, n INT, price DECIMAL(12,2), place TEXT) WITH (topic = 'mixed');
CREATE TABLE rates (amount BIGINT PRIMARY KEY, fee BIGINT, ts TIMESTAMP, WATERMARK FOR ts AS ts) WITH (topic = 'fees');
