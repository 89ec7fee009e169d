// Prints the first two offsets that a group gets: see ../connect/check_mirror.py. Usage: first.mjs BOOTSTRAP TOPIC GROUP
import { Consumer } from '@platformatic/kafka';

const [brokers, topic, groupId] = process.argv.slice(2);
const consumer = new Consumer({ bootstrapBrokers: brokers.split(','), clientId: 'first', groupId, maxWaitTime: 500 });
const offsets = [];
for await (const record of await consumer.consume({ topics: [topic], mode: 'committed', fallbackMode: 'fail', autocommit: false })) {
  if (offsets.push(record.offset) < 2) continue;
  console.log(offsets.join(' '));
  process.exit();
}
