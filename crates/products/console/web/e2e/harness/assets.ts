// Serves freshly built pages in front of a console, so that a changed page needs no Rust build.

import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { type IncomingMessage, type ServerResponse, createServer, request } from "node:http";
import type { AddressInfo } from "node:net";
import { basename, extname, join } from "node:path";
import { pipeline } from "node:stream";
import { until } from "./until";

const POLICY = "content-security-policy";
const MEDIA_TYPES: Record<string, string> = {
  ".html": "text/html",
  ".js": "text/javascript",
  ".css": "text/css",
  ".svg": "image/svg+xml",
};

/** Returns the URL. The pages get the real console's content security policy. */
export async function serveAssets(folder: string, consoleUrl: string): Promise<string> {
  const { headers } = await until("the console", () => fetch(consoleUrl).catch(() => null));
  const server = createServer((incoming, response) => {
    const path = incoming.url ?? "/";
    if (incoming.method === "POST" || /^\/(api\/|metrics)/.test(path)) return forward(consoleUrl, incoming, response);
    response.setHeader(POLICY, headers.get(POLICY) ?? "");
    sendFile(join(folder, path.startsWith("/assets/") ? basename(path) : "index.html"), response);
  });
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

function sendFile(file: string, response: ServerResponse): void {
  if (!existsSync(file)) return void response.writeHead(404).end();
  const isCompressed = existsSync(`${file}.br`);
  if (isCompressed) response.setHeader("content-encoding", "br");
  response.setHeader("content-type", `${MEDIA_TYPES[extname(file)]}; charset=utf-8`);
  response.end(readFileSync(isCompressed ? `${file}.br` : file));
}

function forward(consoleUrl: string, incoming: IncomingMessage, response: ServerResponse): void {
  const { method, headers, url: path } = incoming;
  const outgoing = request(consoleUrl, { method, headers, path, agent: false }, (answer) => {
    response.writeHead(answer.statusCode ?? 502, answer.headers).flushHeaders();
    pipeline(answer, response, () => {});
  });
  outgoing.on("error", () => response.destroy());
  response.on("close", () => outgoing.destroy());
  incoming.pipe(outgoing);
}
