// TypeORM connects, finds entities, builds queries and describes tables. It prints its steps as `steps.py` does.
import { ArrayContains, Between, DataSource, EntitySchema, ILike, In } from "typeorm";

const id = { type: "bigint", primary: true };
const optional = (type, more) => ({ type, nullable: true, ...more });
const events = new EntitySchema({
  name: "events",
  columns: {
    id,
    at: optional("timestamptz"),
    city: optional("text"),
    amount: optional("numeric", { precision: 10, scale: 2 }),
    x: optional("double precision"),
    n: optional("int"),
    ok: optional("boolean"),
    day: optional("date"),
  },
});
const readings = new EntitySchema({
  name: "readings",
  columns: { id, scores: optional("double precision", { array: true }), tags: optional("text", { array: true }) },
});
const source = new DataSource({ type: "postgres", url: process.argv[2], entities: [events, readings] });
const order = { id: "ASC" };

async function step(name, action) {
  const line = await action().then((result) => ({ result }), (error) => ({ error: String(error) }));
  console.log("STEP", JSON.stringify({ step: name, ...line }));
}

async function describe(name) {
  const runner = source.createQueryRunner();
  const table = await runner.getTable(name).finally(() => runner.release());
  const columns = table.columns.map((it) => [it.name, it.type, it.isArray, it.isPrimary, it.isNullable, it.precision, it.scale]);
  return { columns, indices: table.indices, foreignKeys: table.foreignKeys };
}

await step("connect", async () => (await source.initialize()).isInitialized);
const repository = source.getRepository(events);
await step("find", async () => repository.find({ order }));
await step("find with In", async () => repository.find({ where: { id: In([1, 2, 7]), city: In(["Lyon", "L'Aquila"]) }, order }));
await step("find with Between and ILike", async () =>
  repository.find({ where: { at: Between(new Date("2024-03-01Z"), new Date("2024-03-20Z")), city: ILike("z%"), ok: true }, order }));
await step("findAndCount", async () => repository.findAndCount({ order, skip: 5, take: 3 }));
await step("exists", async () => repository.existsBy({ id: 3 }));
await step("arrays", async () => source.getRepository(readings).find({ order }));
await step("ArrayContains", async () => source.getRepository(readings).findBy({ tags: ArrayContains(["a b"]) }));
await step("QueryBuilder", async () =>
  repository.createQueryBuilder("e").select("e.city", "city").addSelect("SUM(e.amount)", "total").addSelect("COUNT(*)")
    .where("e.id IN (:...ids) OR e.n = ANY(:ns)", { ids: [1, 2, 3], ns: [2, 3] }).groupBy("e.city").orderBy("total", "DESC").getRawMany());
await step("a transaction", async () => source.transaction("REPEATABLE READ", (manager) => manager.count(events)));
await step("getTable", () => describe("events"));
await step("getTable with arrays", () => describe("readings"));
// A failed start leaves a connection open, which would keep the program alive.
process.stdout.write("", () => process.exit());
