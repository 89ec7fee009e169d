// Prints what node-postgres gets from a server. The arguments are a URL and an endless query.
import pg from "pg";

const [url, endless] = process.argv.slice(2);
const client = new pg.Client(url);
await client.connect();
for (const [text, ...values] of [
  ["SELECT * FROM t ORDER BY id"],
  ["SELECT * FROM t WHERE id = $1", 2],
  ["SELECT id FROM t WHERE id = $1", null],
  ["SELECT id FROM t WHERE name = $1", "' OR ''='"],
  ["SELECT count(*) FROM t WHERE ok = $1", true],
  ["SELECT id FROM t WHERE at = $1", new Date(1709210096500)],
  ["SELECT id + $1 AS sum FROM t WHERE id BETWEEN $1 AND $2 ORDER BY id LIMIT $3 OFFSET $4", 1, 9, 2, 1],
  ["SELECT id FROM t WHERE id = ANY($1) OR name = ANY($2) ORDER BY id", [1, null], ["", 'a"b\\c,{é😀}\n']],
  ["SELECT id FROM t WHERE id = ANY($1::int[]) AND name LIKE $2 ORDER BY id", [1, 2, 3], "%'%"],
  ["SELECT $1::text AS a, $2::int AS b, $3::numeric AS c", "$2", -7, "0.000000000000000000001"],
]) {
  console.log(text, JSON.stringify((await client.query(text, values)).rows));
}
const query = new pg.Query(endless);
const failed = new Promise((resolve) => query.on("error", resolve));
client.query(query);
const canceller = setInterval(() => new pg.Client(url).cancel(client, query), 200);
console.log((await failed).code);
clearInterval(canceller);
await client.end();
