-- The current orders, for DuckDB. `changes` is the Iceberg table.
WITH filled AS (
    -- An update omits a large note that it didn't change. Take the last one that was sent.
    SELECT * REPLACE (
        arg_max_null(note, __offset) FILTER (note IS DISTINCT FROM '__debezium_unavailable_value') OVER same_order AS note
    )
    FROM changes
    WINDOW same_order AS (PARTITION BY id)
    QUALIFY __offset = max(__offset) OVER same_order
)
SELECT * EXCLUDE (__op, __deleted, __partition, __offset) FROM filled WHERE __op <> 'd'
