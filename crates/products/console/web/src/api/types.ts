// `npm run types` generates the schema.
import type { components, paths } from "./schema";

export type Api = components["schemas"];

/** The response to a GET request. */
export type Got<Path extends keyof paths> = paths[Path] extends {
  get: { responses: { 200: { content: { "application/json": infer Body } } } };
}
  ? Body
  : never;
