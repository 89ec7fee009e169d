// Single sign-on and OAUTHBEARER on three secured nodes. It runs in an empty directory. Arguments: MAINSTEM CLASS_PATH PYTHON THIS_FOLDER
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { after, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { chromium, request } from "playwright-core";
import { CONSOLE_SECRET, SHORT_TOKEN_SECONDS, startProvider } from "./provider.mjs";

const [MAINSTEM, CLASS_PATH, PYTHON, FOLDER] = process.argv.slice(2);
const WAIT_MS = 120_000;
const SKEW_SECONDS = 5;

const run = async (program, ...words) => (await promisify(execFile)(program, words, { timeout: WAIT_MS })).stdout;
const adminFile = () => nodes.map(({ dir }) => `${dir}/admin.properties`).find(existsSync);
const admin = (line) => run(MAINSTEM, ...line.split(" "), "--command-config", adminFile());

async function until(what, condition) {
  for (const end = Date.now() + WAIT_MS; !(await condition()); await sleep(300)) {
    assert.ok(Date.now() < end, `waited too long for ${what}\n${log}`);
  }
}

async function freeAddresses(count) {
  const servers = Array.from({ length: count }, () => createServer().listen(0, "127.0.0.1"));
  await Promise.all(servers.map((server) => once(server, "listening")));
  const addresses = servers.map((server) => `127.0.0.1:${server.address().port}`);
  await Promise.all(servers.map((server) => once(server.close(), "close")));
  return addresses;
}

async function start(node, ...options) {
  const line = `server --secure --config server.properties --data-dir ${node.dir} --cluster ${nodes.map(({ peer }) => peer)} --cluster-key cluster.key
    --cluster-listen ${node.peer} --listen ${node.kafka} --http ${node.http} --registry ${node.registry} --connect ${node.connect} --psql off`;
  node.child = spawn(MAINSTEM, [...line.split(/\s+/), ...options.flatMap((option) => ["-o", option])]);
  let output = "";
  for (const stream of [node.child.stdout, node.child.stderr]) stream.on("data", (text) => ((output += text), (log += text)));
  await until("a node", () => (assert.equal(node.child.exitCode, null, output), output.includes("ready in")));
}

async function restart(node, ...options) {
  node.child.kill();
  await once(node.child, "exit");
  await start(node, ...options);
}

let log = "";
const addresses = await freeAddresses(15);
const nodes = ["n0", "n1", "n2"].map((dir) => {
  const [peer, kafka, http, registry, connect] = addresses.splice(0, 5);
  return { dir, peer, kafka, http, registry, connect, url: `https://${http}` };
});
const stopNodes = () => nodes.forEach(({ child }) => child?.kill("SIGKILL"));
process.once("exit", stopNodes);
const provider = await startProvider(nodes.map(({ url }) => url));
writeFileSync("cluster.key", await run(MAINSTEM, "cluster", "key"), { mode: 0o600 });
writeFileSync(
  "server.properties",
  `oidc.issuer=${provider.issuer}
  oidc.client.id=console
  oidc.client.secret=${CONSOLE_SECRET}
  oidc.required.claim=groups=kafka
  oidc.ssl.ca.location=idp.pem
  sasl.enabled.mechanisms=SCRAM-SHA-512,OAUTHBEARER
  sasl.oauthbearer.jwks.endpoint.url=${provider.issuer}/jwks
  sasl.oauthbearer.expected.issuer=${provider.issuer}
  sasl.oauthbearer.expected.audience=kafka
  sasl.oauthbearer.clock.skew.seconds=${SKEW_SECONDS}`,
);
await Promise.all(nodes.map((node) => start(node)));
await until("the admin", adminFile);
await admin("topic create orders");
for (const rule of ["ann@example.com --role viewer", "billing --role operator", "short write orders"]) await admin(`acl allow ${rule}`);
const api = await request.newContext({ ignoreHTTPSErrors: true, timeout: WAIT_MS });
const browser = await chromium.launch({
  executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium",
  args: ["--disable-gpu", "--host-resolver-rules=MAP localhost 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"],
});
after(() => Promise.all([browser.close(), api.dispose(), stopNodes()]));

const press = (page, name) => page.getByRole("button", { name }).click();
const isIn = (page) => page.getByRole("button", { name: "Log out" }).waitFor();
const complaint = (page) => page.getByRole("alert").innerText();
const post = (page, url, data, headers) => page.request.post(url, { data, headers: { "x-mainstem": "1", ...headers } });
const sessionStatus = async (page, node) => (await page.request.get(`${node.url}/api/me`)).status();
const withToken = (url, token) => api.get(url, { headers: { authorization: `Bearer ${token}` } });
const tokenStatus = async (token, node = nodes[0]) => (await withToken(`${node.url}/api/me`, token)).status();

async function open(t, url) {
  const page = await browser.newPage({ ignoreHTTPSErrors: true });
  t.after(() => page.close());
  page.setDefaultTimeout(WAIT_MS);
  await page.goto(url);
  return page;
}

async function signOn(page, user, button = "Sign in") {
  await press(page, "single sign-on");
  await page.getByLabel("Name").fill(user);
  await press(page, button);
}

async function tokenOf(client) {
  const headers = { authorization: `Basic ${btoa(`${client}:s3cret`)}` };
  const response = await api.post(`${provider.issuer}/token`, { headers, form: { grant_type: "client_credentials" } });
  assert.ok(response.ok(), await response.text());
  return (await response.json()).access_token;
}

test("a browser signs on at one node, and has its ACLs on all", async (t) => {
  const wanted = `${nodes[1].url}/topics/orders/partitions`;
  const page = await open(t, wanted);
  await signOn(page, "ann");
  await isIn(page);
  assert.equal(page.url(), wanted);
  for (const { url } of nodes) {
    const { user, role } = await (await page.request.get(`${url}/api/me`)).json();
    assert.deepEqual([user, role], ["ann@example.com", "viewer"]);
    assert.equal((await post(page, `${url}/sql`, { sql: "SHOW TABLES" })).status(), 200);
    assert.equal((await post(page, `${url}/api/topics/orders/messages`, { value: { text: "x" } })).status(), 403);
    assert.equal((await post(page, `${url}/api/tokens`, {})).status(), 403);
  }
  const cookies = await page.context().cookies();
  await press(page, "Log out");
  await page.getByRole("heading", { name: "Log in" }).waitFor();
  await page.context().addCookies(cookies);
  await until("the logout on another node", async () => (await sessionStatus(page, nodes[2])) === 401);
});

test("behind a load balancer, another node finishes: once, and only for the same browser", async (t) => {
  const [page, other] = [await open(t, nodes[0].url), await open(t, nodes[0].url)];
  const held = new Promise((hold) => page.route("**/api/login/callback", (route) => hold(route.request().postDataJSON())));
  await signOn(page, "bob");
  const callback = await held;
  const finish = async (from, data) => (await post(from, `${nodes[2].url}/api/login/callback`, data, { host: nodes[0].http })).text();
  assert.match(await finish(other, callback), /another tab or browser/);
  // With its own state, only PKCE keeps the other browser out.
  const { url } = await (await post(other, `${nodes[0].url}/api/login/sso`)).json();
  assert.match(await finish(other, { ...callback, state: new URL(url).searchParams.get("state") }), /provider's code/);
  assert.deepEqual(JSON.parse(await finish(page, callback)), { user: "bob@example.com", role: null });
  assert.match(await finish(page, callback), /provider's code/);
});

test("a refused browser sees why", async (t) => {
  for (const [user, button, why] of [
    ["ann", "Cancel", /access_denied/],
    ["unverified", "Sign in", /hasn't verified/],
    ["outsider", "Sign in", /oidc.required.claim/],
  ]) {
    const page = await open(t, nodes[0].url);
    await signOn(page, user, button);
    assert.match(await complaint(page), why);
    assert.equal(await sessionStatus(page, nodes[0]), 401);
  }
});

test("the HTTP APIs accept access tokens", async () => {
  const { url, registry, connect } = nodes[0];
  for (const target of [`${url}/api/topics/orders`, `${url}/metrics`, `https://${registry}/subjects`, `https://${connect}/connectors`]) {
    assert.equal((await withToken(target, await tokenOf("billing"))).status(), 200, target);
    assert.equal((await withToken(target, await tokenOf("foreign"))).status(), 401, target);
  }
  assert.equal((await withToken(`${url}/api/topics/orders`, await tokenOf("nobody"))).status(), 403);
  for (const algorithm of ["PS256", "ES256", "EdDSA"]) assert.equal(await tokenStatus(await tokenOf(algorithm)), 200, algorithm);
});

const clients = { Java: ["java", "-XX:TieredStopAtLevel=1", "-cp", CLASS_PATH, `${FOLDER}/Tokens.java`], librdkafka: [PYTHON, `${FOLDER}/tokens.py`] };
for (const [name, command] of Object.entries(clients)) {
  test(`${name} logs in with a new key, outlasts its tokens, and obeys ACLs`, async () => {
    const produce = (client, seconds = 0) => run(...command, nodes[0].kafka, `${provider.issuer}/token`, client, seconds);
    provider.rotateKeys();
    const first = await tokenOf("short");
    assert.match(await produce("short", 2 * (SHORT_TOKEN_SECONDS + SKEW_SECONDS)), /^renewals [1-9]/);
    assert.match(await (await withToken(`${nodes[0].url}/api/me`, first)).text(), /has expired/);
    assert.match(await produce("nobody"), /authoriz/i);
    assert.match(await produce("foreign"), /audience|invalid_token/);
  });
}

test("tokens of a withdrawn key are refused, and don't flood the provider", async () => {
  const old = await tokenOf("billing");
  assert.equal(await tokenStatus(old), 200);
  provider.rotateKeys();
  assert.equal(await tokenStatus(await tokenOf("billing")), 200);
  const before = provider.keyLoads;
  assert.deepEqual(await Promise.all(Array.from({ length: 20 }, () => tokenStatus(old))), Array(20).fill(401));
  assert.ok(provider.keyLoads - before <= 2, `${provider.keyLoads - before} loads`);
});

test("the audit log has the logins, and no log has a secret", async () => {
  const wanted = ["login User:ann@example.com oidc", "login.failed User:outsider@example.com oidc", "login User:billing oauth"];
  wanted.push("login User:short OAUTHBEARER", "login.failed User: OAUTHBEARER");
  await until(wanted, async () => {
    const text = await admin("consume __mainstem_audit --from-beginning --until-end");
    assert.doesNotMatch(text + log, /s3cret|eyJhbGci/);
    const events = text.trim().split("\n").map((line) => JSON.parse(line));
    const seen = events.map(({ type, data }) => `${type} ${data.principal} ${data.mechanism}`);
    return wanted.every((event) => seen.includes(`mainstem.${event}`));
  });
});

test("a node starts while the provider is down, and sessions last until the settings change", async (t) => {
  const [node, token] = [nodes[2], await tokenOf("billing")];
  const page = await open(t, node.url);
  await signOn(page, "ann");
  await isIn(page);
  provider.isDown = true;
  await restart(node);
  assert.deepEqual([await sessionStatus(page, node), await tokenStatus(token), await tokenStatus(token, node)], [200, 200, 503]);
  const next = await open(t, node.url);
  await press(next, "single sign-on");
  assert.match(await complaint(next), /status 503/);
  provider.isDown = false;
  assert.equal(await tokenStatus(token, node), 200);
  await restart(node, "oidc.client.id=public", "oidc.client.secret=");
  assert.equal(await sessionStatus(page, node), 401);
  await signOn(next, "ann");
  await isIn(next);
});

test("a provider needs a trusted certificate", async () => {
  const [node, token] = [nodes[2], await tokenOf("billing")];
  const jaas = "listener.name.sasl_ssl.oauthbearer.sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required";
  await restart(node, "oidc.ssl.ca.location=n0/ca.pem", `${jaas} ssl.truststore.type=PEM ssl.truststore.location="idp.pem";`);
  assert.match(await (await post({ request: api }, `${node.url}/api/login/sso`)).text(), /certificate/);
  assert.equal(await tokenStatus(token, node), 200);
});
