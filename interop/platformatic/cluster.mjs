// The plain load from @platformatic/kafka: see ../cluster/history.py. Usage: cluster.mjs BOOTSTRAP
import { Worker, isMainThread, parentPort } from 'node:worker_threads';
import { Consumer, Producer, stringDeserializers, stringSerializers } from '@platformatic/kafka';
import { load, note, pause } from './node.mjs';

const topic = 'platformatic-plain';
const base = { bootstrapBrokers: process.argv[2].split(','), clientId: 'cluster', retries: 3, retryDelay: 300 };
const producer = new Producer({ ...base, serializers: stringSerializers, idempotent: true });

// The client retries on the same node, so only another call finds a new leader. That call has the same sequence number.
async function send(partition, value) {
  try {
    const { offsets } = await producer.send({ messages: [{ topic, partition, value }], acks: -1 });
    return offsets[0].offset;
  } catch (error) {
    note('error', 'producer', JSON.stringify(error.message));
    await pause(base.retryDelay);
    producer.clearMetadata();
    return send(partition, value);
  }
}

async function read() {
  const times = { sessionTimeout: 10_000, rebalanceTimeout: 10_000, heartbeatInterval: 1000, maxWaitTime: 500 };
  const member = new Consumer({ ...base, ...times, groupId: 'platformatic-readers', deserializers: stringDeserializers });
  member.on('consumer:group:join', () => parentPort.postMessage(['assigned', 'a']));
  const stream = await member.consume({ topics: [topic], mode: 'committed', fallbackMode: 'earliest', autocommit: false });
  for await (const record of stream) {
    parentPort.postMessage(['read', 'a', topic, record.partition, record.offset, record.value]);
    if (record.offset % 20n === 0n) await record.commit();
  }
}

// The consumer never looks for a new coordinator, and throws where no caller can catch it. So it has a thread that starts anew.
async function supervise() {
  for (;;) {
    const reader = new Worker(new URL(import.meta.url), { argv: process.argv.slice(2) });
    reader.on('message', (words) => note(...words)).on('error', (error) => note('error', 'a', JSON.stringify(error.message)));
    await new Promise((ended) => reader.on('exit', ended));
  }
}

await (isMainThread ? load(send, supervise) : read());
