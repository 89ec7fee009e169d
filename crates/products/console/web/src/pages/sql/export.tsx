// Downloads the whole result of a query.
import { Download, request, type MakeFile } from "../../kit";
import type { Run } from "./run";

const MEDIA_TYPES = { csv: "text/csv", jsonl: "application/jsonl", parquet: "application/vnd.apache.parquet" };

/** A download runs the statements again, so they must only read. */
export const canExport = ({ result, state, origin, confirmations }: Run) =>
  result && !result.isEndless && origin !== "explain" && ["done", "cut"].includes(state) && confirmations.length === 0;

export function Export({ sql, onClose }: { sql: string; onClose: () => void }) {
  const make: MakeFile = async (format, signal) => {
    const response = await request("POST", "/sql", { sql, read_only: true }, signal, MEDIA_TYPES[format]);
    return { file: await response.blob(), warnings: JSON.parse(response.headers.get("mainstem-warnings") ?? "[]") };
  };
  return (
    <Download name="result" formats={["csv", "jsonl", "parquet"]} make={make} onClose={onClose}>
      The query runs again, and the file has all its rows.
    </Download>
  );
}
