// Logs in over SASL_SSL with KafkaJS: see ../README.md. Usage: interop.mjs BOOTSTRAP CA [MECHANISM USER PASSWORD]...
import { readFileSync } from 'node:fs';
import kafkajs from 'kafkajs';
import { run } from './node.mjs';

const [bootstrap, ca, ...logins] = process.argv.slice(2);

run(async () => {
  while (logins.length > 0) {
    const [mechanism, username, password] = logins.splice(0, 3);
    const producer = new kafkajs.Kafka({
      brokers: [bootstrap],
      ssl: { ca: readFileSync(ca) },
      sasl: { mechanism: mechanism.toLowerCase(), username, password },
      connectionTimeout: 30_000,
      // The default is longer than this test's sessions, so every request would renew its session.
      reauthenticationThreshold: 500,
      logLevel: kafkajs.logLevel.NOTHING,
    }).producer();
    try {
      await producer.connect();
      await producer.send({ topic: 'logins', messages: [{ value: 'hello' }] });
      console.log('in');
    } catch (error) {
      if (error.name !== 'KafkaJSSASLAuthenticationError') throw error;
      console.log('refused');
    }
    await producer.disconnect();
  }
});
