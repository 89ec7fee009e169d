// Names in SQL.
import { withQuery } from "./url";

/** PostgreSQL's reserved words. Its tools need quotes around all of them, and our parser around some. */
const RESERVED = new Set(
  `all analyse analyze and any array as asc asymmetric authorization binary both case cast check collate collation
  column concurrently constraint create cross current_catalog current_date current_role current_schema current_time
  current_timestamp current_user default deferrable desc distinct do else end except false fetch for foreign freeze
  from full grant group having ilike in initially inner intersect into is isnull join lateral leading left like limit
  localtime localtimestamp natural not notnull null offset on only or order outer overlaps placing primary references
  returning right select session_user similar some symmetric system_user table tablesample then to trailing true union
  unique unnest user using variadic verbose when where window with`.split(/\s+/),
);
/** PostgreSQL cuts names at 63 bytes, and a prefix or a suffix may follow. */
const NAME_MAX = 58;

export const identifier = (name: string) =>
  /^[a-z_][a-z\d_]*$/.test(name) && !RESERVED.has(name) ? name : `"${name.replaceAll('"', '""')}"`;

/** The SQL page with the first rows of a topic, source or view. */
export const sampleHref = (name: string) => withQuery("/sql", { q: `SELECT * FROM ${identifier(name)} LIMIT 100` });

/** A name that needs no quotes: "Verkäufe 2026.csv.gz" gives verkaufe_2026. */
export function topicNameFor(fileName: string) {
  const stem = fileName.replace(/(\.[a-z]\w*)?(\.gz|\.zstd?)?$/i, "");
  const letters = stem.toLowerCase().replaceAll("ß", "ss").normalize("NFKD").replace(/\p{M}/gu, "");
  const name = (letters.match(/[a-z\d]+/g) ?? ["data"]).join("_").slice(0, NAME_MAX);
  if (/^\d/.test(name)) return `data_${name}`;
  return RESERVED.has(name) ? `${name}_data` : name;
}
