// Starts a node or the demo for the tests of one file, and stops it afterwards.

import assert from "node:assert/strict";
import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import { after, before } from "node:test";
import { promisify } from "node:util";
import { serveAssets } from "./assets";
import { WAIT_MS, until } from "./until";

const MAINSTEM = resolve(process.env.MAINSTEM ?? "../../../../target/release/mainstem");
const ANY_PORT = "127.0.0.1:0";

/** A running console and its cluster. The addresses are known once the first test runs. */
export class Site {
  /** The working directory, for the files of sinks and connectors. */
  readonly dir = mkdtempSync(join(tmpdir(), "console-"));
  url = "";
  bootstrap = "";
  registryUrl = "";
  connectUrl = "";
  private http: string | undefined;
  private child: ChildProcess | undefined;

  /** `config` is the file with which commands log in to a secured node. */
  constructor(
    private readonly command: (http: string | undefined) => string[],
    private readonly config?: string,
  ) {
    before(() => this.start());
    after(async () => {
      await this.stop();
      rmSync(this.dir, { recursive: true, force: true, maxRetries: 5 });
    });
    process.once("exit", () => this.child?.kill("SIGKILL"));
  }

  /** After `stop`, a node comes back with its data and the same `url`. */
  async start(): Promise<void> {
    const child = spawn(MAINSTEM, this.command(this.http), {
      cwd: this.dir,
      env: { ...process.env, TMPDIR: this.dir },
    });
    this.child = child;
    let output = "";
    for (const stream of [child.stdout, child.stderr]) stream.on("data", (text) => (output += text));
    const http = await until("the console's address", () => {
      assert.equal(child.exitCode, null, `mainstem has ended:\n${output}`);
      return /console +https?:\/\/([\d.:]+)\D/.exec(output)?.[1];
    });
    this.http = http;
    const own = `${this.config ? "https" : "http"}://${http}`;
    this.url ||= process.env.ASSETS ? await serveAssets(process.env.ASSETS, `http://${http}`) : own;
    if (this.config) return void (await until("the admin's login", () => output.includes(this.config!)));
    const me = await until("/api/me", () => this.api("/api/me").catch(() => null));
    this.bootstrap = me.bootstrap;
    this.registryUrl = me.registry_url;
    this.connectUrl = me.connect_url;
  }

  /** Like `kill -9`. */
  async stop(): Promise<void> {
    if (this.child?.kill("SIGKILL")) await once(this.child, "exit");
  }

  /** Runs a `mainstem` command against the cluster, and returns its output. */
  async run(words: string[], input: string | Uint8Array = ""): Promise<string> {
    const addresses = {
      MAINSTEM_BOOTSTRAP: this.bootstrap,
      MAINSTEM_REGISTRY_URL: this.registryUrl,
      MAINSTEM_CONNECT_URL: this.connectUrl,
    };
    const env = { ...process.env, ...(this.config ? { MAINSTEM_COMMAND_CONFIG: this.config } : addresses) };
    const running = promisify(execFile)(MAINSTEM, words, { cwd: this.dir, env, maxBuffer: 1 << 26 });
    // A command may end without reading its input.
    running.child.stdin?.on("error", () => {}).end(input);
    return (await running).stdout;
  }

  /** Runs a line as if somebody pasted it into a terminal. The line itself must name the cluster. */
  async paste(line: string): Promise<string> {
    const env = { PATH: `${dirname(MAINSTEM)}:${process.env.PATH}` };
    const script = `curl() { command curl --fail "$@"; }\n${line}`;
    const running = promisify(execFile)("bash", ["--norc", "-c", script], { cwd: this.dir, env, timeout: WAIT_MS });
    running.child.stdin?.end();
    return (await running).stdout;
  }

  /** Calls a path of the console, or a whole URL. Fails unless the call succeeds. */
  async api<T = any>(path: string, body?: unknown, method = body === undefined ? "GET" : "POST"): Promise<T> {
    const headers = { "content-type": "application/json", "x-mainstem": "1" };
    const response = await fetch(new URL(path, this.url), { method, headers, body: JSON.stringify(body) });
    const text = await response.text();
    assert.ok(response.ok, `${method} ${path}: ${response.status} ${text}`);
    return JSON.parse(text || "null");
  }
}

const PORTS = ["--listen", "--registry", "--connect", "--psql"].flatMap((option) => [option, ANY_PORT]);

/** An empty node with a registry and Connect. Call it in a `describe`. */
export function useNode(...options: string[]): Site {
  return new Site((http = ANY_PORT) => ["server", "--http", http, ...PORTS, ...options]);
}

/** The same with `--secure`. Commands run as its admin. */
export function useSecureNode(): Site {
  const options = ["--secure", "--data-dir", "node", ...PORTS];
  return new Site((http = ANY_PORT) => ["server", "--http", http, ...options], "node/admin.properties");
}

/** The demo, with its pipeline running. Call it in a `describe`. */
export function useDemo(rate = 50): Site {
  const site = new Site(() => ["demo", "--headless", "--duration", "1800", "--rate", String(rate)]);
  const firstResult = ["consume", "order_payment_status", "--from-beginning", "--max", "1"];
  before(() => until("the demo's first result", () => site.run(firstResult).catch(() => null)));
  return site;
}
