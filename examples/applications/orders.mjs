// Run `node orders.mjs produce`, then `node orders.mjs consume`.
import kafkajs from "kafkajs";

const kafka = new kafkajs.Kafka({ brokers: [process.env.MAINSTEM_BOOTSTRAP ?? "127.0.0.1:9092"], logLevel: kafkajs.logLevel.WARN });

async function produce() {
  const producer = kafka.producer({ idempotent: true, createPartitioner: kafkajs.Partitioners.DefaultPartitioner });
  await producer.connect();
  const messages = ["ada", "bo", "chen"].map((customer) => ({ key: customer, value: JSON.stringify({ customer, app: "node" }) }));
  await producer.send({ topic: "orders", messages });
  await producer.disconnect();
}

async function consume() {
  const consumer = kafka.consumer({ groupId: "node" });
  await consumer.connect();
  process.once("SIGINT", () => consumer.disconnect());
  await consumer.subscribe({ topic: "orders", fromBeginning: true });
  await consumer.run({
    eachMessage: async ({ partition, message }) => console.log(`${partition} ${message.value}`), // your work
  });
}

await (process.argv[2] === "produce" ? produce() : consume());
