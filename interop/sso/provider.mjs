// npm's oidc-provider on loopback, over HTTPS with a certificate of its own. Its login page accepts any name.
import { execFileSync } from "node:child_process";
import { generateKeyPairSync, randomUUID } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:https";
import Provider from "oidc-provider";

/** Each of its signs needs an encoding in a Basic header. */
export const CONSOLE_SECRET = "s3cret+/%: &=";
export const SHORT_TOKEN_SECONDS = 8;
const SCOPES = "openid email profile";
const LOGIN_PAGE = `<form><label>Name <input name="user"></label><button>Sign in</button><button name="cancel">Cancel</button></form>`;
const KEY_TYPES = { RS256: ["rsa", { modulusLength: 2048 }], ES256: ["ec", { namedCurve: "P-256" }], EdDSA: ["ed25519"] };

function newKeys() {
  const jwk = (type) => generateKeyPairSync(...type).privateKey.export({ format: "jwk" });
  return Object.values(KEY_TYPES).map((type) => ({ ...jwk(type), kid: randomUUID() }));
}

function configuration(consoles) {
  const redirect_uris = consoles.map((url) => `${url}/login/callback`);
  const service = (client_id) => ({ client_id, client_secret: "s3cret", grant_types: ["client_credentials"], response_types: [] });
  const algorithms = ["PS256", "ES256", "EdDSA"];
  return {
    jwks: { keys: newKeys() },
    clients: [
      { client_id: "console", client_secret: CONSOLE_SECRET, redirect_uris },
      { client_id: "public", token_endpoint_auth_method: "none", redirect_uris },
      ...["billing", "short", "nobody", "foreign", ...algorithms].map(service),
    ],
    pkce: { required: () => true },
    claims: { email: ["email", "email_verified"], profile: ["groups"] },
    findAccount: (_, sub) => ({
      accountId: sub,
      claims: () => ({ sub, email: `${sub}@example.com`, email_verified: sub !== "unverified", groups: sub === "outsider" ? [] : ["kafka"] }),
    }),
    ttl: {
      ...Object.fromEntries(["AccessToken", "Grant", "IdToken", "Interaction", "Session"].map((name) => [name, 600])),
      ClientCredentials: (_, __, { clientId }) => (clientId === "short" ? SHORT_TOKEN_SECONDS : 600),
    },
    // The package's own pages load a font from the internet.
    renderError: (context, error) => (context.body = error),
    features: {
      devInteractions: { enabled: false },
      clientCredentials: { enabled: true },
      resourceIndicators: {
        defaultResource: (_, client) => (client.grantTypes.includes("client_credentials") ? "urn:kafka" : undefined),
        getResourceServerInfo: (_, __, { clientId }) => ({
          scope: "",
          audience: clientId === "foreign" ? "another-service" : "kafka",
          accessTokenFormat: "jwt",
          jwt: { sign: { alg: algorithms.includes(clientId) ? clientId : "RS256" } },
        }),
      },
    },
  };
}

async function logIn(provider, query, request, response) {
  if (query.has("cancel")) return provider.interactionFinished(request, response, { error: "access_denied" });
  if (!query.has("user")) return response.setHeader("content-type", "text/html").end(LOGIN_PAGE);
  const { params } = await provider.interactionDetails(request, response);
  const login = { accountId: query.get("user") };
  const grant = new provider.Grant({ ...login, clientId: params.client_id });
  grant.addOIDCScope(SCOPES);
  return provider.interactionFinished(request, response, { login, consent: { grantId: await grant.save() } });
}

/** Writes its certificate to `idp.pem`. To a browser, `localhost` is another site than the consoles at 127.0.0.1. */
export async function startProvider(consoles) {
  const command = "req -x509 -newkey rsa:2048 -nodes -keyout idp.key -out idp.pem -subj /CN=idp -addext subjectAltName=DNS:localhost";
  execFileSync("openssl", command.split(" "), { stdio: "ignore" });
  const server = createServer({ key: readFileSync("idp.key"), cert: readFileSync("idp.pem") });
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  const issuer = `https://localhost:${server.address().port}`;
  let provider;
  const control = { issuer, isDown: false, keyLoads: 0, rotateKeys: () => (provider = new Provider(issuer, configuration(consoles))) };
  control.rotateKeys();
  server.on("request", (request, response) => {
    const { pathname, searchParams } = new URL(request.url, issuer);
    if (control.isDown) return response.writeHead(503).end();
    if (pathname === "/jwks") control.keyLoads++;
    return pathname.startsWith("/interaction/") ? logIn(provider, searchParams, request, response) : provider.callback()(request, response);
  });
  return control;
}
