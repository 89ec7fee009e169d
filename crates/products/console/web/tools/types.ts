// Generates the API's types from the OpenAPI document of the binary in $MAINSTEM.
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import openapiTypes, { astToString } from "openapi-typescript";

const document = execFileSync(process.env.MAINSTEM ?? "mainstem", ["console", "--openapi"], { encoding: "utf8" });
const types = await openapiTypes(JSON.parse(document), { defaultNonNullable: false });
writeFileSync("src/api/schema.d.ts", astToString(types));
