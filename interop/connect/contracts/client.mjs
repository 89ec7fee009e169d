// KafkaJS's part of check_contracts.py.
import kafkajs from "kafkajs";

const [bootstrap, topic, ...batches] = process.argv.slice(2);
const kafka = new kafkajs.Kafka({ brokers: bootstrap.split(","), logLevel: kafkajs.logLevel.NOTHING });
const producer = kafka.producer();
await producer.connect();
for (const batch of batches) {
  const messages = batch.split(" ").map((value) => ({ value }));
  await producer.send({ topic, messages }).catch((error) => console.log(`error ${error.type}: ${error.message}`));
}
// KafkaJS never gets past a fetch without records, so it keeps its default fetch size.
const consumer = kafka.consumer({ groupId: topic });
await consumer.subscribe({ topic, fromBeginning: true });
await consumer.run({
  eachMessage: async ({ message }) => {
    console.log(`read ${message.offset}`);
    if (message.value.toString() === batches.at(-1)) process.exit(0);
  },
});
