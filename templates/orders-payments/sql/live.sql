-- For PostgreSQL, write connector = 'postgres' and a url in place of the path.
-- After the view changes, refill empties the table and fills it again.
CREATE SINK "${prefix}live" FROM "${prefix}order_payment_status"
WITH (connector = 'sqlite', path = '${data}/live.db', table = 'order_payment_status', refill = true);
