// The plain load from kafkajs: see ../cluster/history.py. Usage: cluster.mjs BOOTSTRAP
import kafkajs from 'kafkajs';
import { load, note } from './node.mjs';

const topic = 'kafkajs-plain';
const retry = { retries: 200, initialRetryTime: 100, maxRetryTime: 500 };
const kafka = new kafkajs.Kafka({ brokers: process.argv[2].split(','), logLevel: kafkajs.logLevel.NOTHING, retry });
const producer = kafka.producer({ idempotent: true, retry });

async function send(partition, value) {
  const [{ baseOffset }] = await producer.send({ topic, messages: [{ partition, value }] });
  return baseOffset;
}

async function read() {
  const member = kafka.consumer({ groupId: 'kafkajs-readers', sessionTimeout: 10_000, maxWaitTimeInMs: 500 });
  member.on(member.events.GROUP_JOIN, () => note('assigned', 'a'));
  member.on(member.events.CRASH, ({ payload }) => note(payload.restart ? 'error' : 'failed', 'a', payload.error));
  await member.subscribe({ topic, fromBeginning: true });
  await member.run({ eachMessage: async ({ partition, message }) => note('read', 'a', topic, partition, message.offset, message.value) });
}

await producer.connect();
await load(send, read);
