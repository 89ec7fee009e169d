// Two raw Kafka requests, for what the command line can't do.

import { once } from "node:events";
import { connect } from "node:net";
import type { Site } from "./site";

const TIMEOUT_MS = 600_000;

function int(bytes: number, value: number) {
  const buffer = Buffer.alloc(bytes);
  buffer.writeIntBE(value, 0, bytes);
  return buffer;
}
const text = (value: string) => Buffer.concat([int(2, Buffer.byteLength(value)), Buffer.from(value)]);

/** Sends version 2 of a request, and waits for any response. */
async function ask(site: Site, apiKey: number, clientId: string, body: Buffer[]) {
  const { hostname, port } = new URL(`kafka://${site.bootstrap}`);
  const frame = Buffer.concat([int(2, apiKey), int(2, 2), int(4, 0), text(clientId), ...body]);
  const socket = connect(Number(port), hostname);
  socket.write(Buffer.concat([int(4, frame.length), frame]));
  await once(socket, "data");
  socket.destroy();
}

/** Creates topics with one partition and one replica each. */
export function createTopics(site: Site, names: string[]) {
  const topics = names.flatMap((name) => [text(name), int(4, 1), int(2, 1), int(4, 0), int(4, 0)]);
  return ask(site, 19, "test", [int(4, names.length), ...topics, int(4, TIMEOUT_MS), int(1, 0)]);
}

/** Adds a member that stays in the group and reads nothing. */
export function joinGroup(site: Site, group: string, clientId: string) {
  const [timeout, protocol] = [int(4, TIMEOUT_MS), [text("range"), int(4, 0)]];
  return ask(site, 11, clientId, [text(group), timeout, timeout, text(""), text("consumer"), int(4, 1), ...protocol]);
}
