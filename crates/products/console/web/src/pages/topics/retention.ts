// A topic's retention in a few words.
import { format, type Api } from "../../kit";

/** Such as "7 d", "6 h, 1 GiB" or "compact". */
export function keeps(config: Api["TopicSettings"] | null) {
  if (!config) return "–";
  const limits = [
    config.is_compacted && "compact",
    config.retention_ms != null && format.duration(config.retention_ms / 1000).replace(/ 00 [ms]$/, ""),
    config.retention_bytes != null && format.bytes(config.retention_bytes),
  ];
  return limits.filter(Boolean).join(", ") || "forever";
}
