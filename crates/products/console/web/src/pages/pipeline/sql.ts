// Pauses, resumes and restarts a job with the statements that the command line takes.

import { Failure, lines, type Api } from "../../kit";

/** Returns the server's confirmation. */
export async function runOnJob(verb: string, job: string) {
  const sql = `${verb} "${job.replaceAll('"', '""')}"`;
  for await (const line of lines<Api["SqlLine"]>("/api/sql", { body: { sql } })) {
    if (line.type === "error") throw new Failure(400, line.error);
    if (line.type === "done") return line.message ?? "Done.";
  }
  throw new Failure(0, { what: "The server didn't confirm the change." });
}
