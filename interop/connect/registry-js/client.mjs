// Confluent's JavaScript serializers. check_registry.py describes the input and the output.
import { readFileSync } from "node:fs";
import { createFileRegistry, createMutableRegistry, fromBinary, fromJson } from "@bufbuild/protobuf";
import { FileDescriptorSetSchema } from "@bufbuild/protobuf/wkt";
import confluent from "@confluentinc/schemaregistry";

const job = JSON.parse(readFileSync(0));
const connect = () => new confluent.SchemaRegistryClient({ baseURLs: [job.url] });
const { VALUE } = confluent.SerdeType;
const files = createFileRegistry(fromBinary(FileDescriptorSetSchema, Buffer.from(job.descriptors, "base64")));
const result = { written: {}, read: [] };

for (const [format, name] of Object.entries({ avro: "Avro", json: "Json", protobuf: "Protobuf" })) {
  const topic = `${job.name}-${format}`;
  const order = format === "protobuf" ? fromJson(files.getMessage("shop.Order"), job.order) : job.order;
  const options = { autoRegisterSchemas: true, registry: createMutableRegistry(files) };
  const serializer = new confluent[`${name}Serializer`](connect(), VALUE, options);
  result.written[format] = (await serializer.serialize(topic, order)).toString("base64");

  for (const record of job.records.filter((record) => record.format === format)) {
    const deserializer = new confluent[`${name}Deserializer`](connect(), VALUE, {});
    const { customer, price } = await deserializer.deserialize(record.topic, Buffer.from(record.value, "base64"));
    result.read.push({ customer, price: { cents: price.cents } });
  }
}

result.refusal = await connect()
  .register(`${job.name}-avro-value`, { schema: '"int"' })
  .catch((error) => error.errorCode);
console.log(JSON.stringify(result));
