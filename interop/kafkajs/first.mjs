// Prints the first two offsets that a group gets: see ../connect/check_mirror.py. Usage: first.mjs BOOTSTRAP TOPIC GROUP
import kafkajs from 'kafkajs';

const [brokers, topic, groupId] = process.argv.slice(2);
const consumer = new kafkajs.Kafka({ brokers: brokers.split(','), logLevel: kafkajs.logLevel.NOTHING }).consumer({ groupId });
const offsets = [];
await consumer.subscribe({ topic, fromBeginning: true });
await consumer.run({
  autoCommit: false,
  eachMessage: async ({ message }) => {
    if (offsets.push(message.offset) < 2) return;
    console.log(offsets.join(' '));
    process.exit();
  },
});
