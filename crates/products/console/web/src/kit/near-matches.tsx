// Links to what somebody may have meant by an unknown name.
import { useGet } from "../api/hooks";
import type { Api } from "../api/types";
import { safe } from "../core/text";
import { subjectHref, withQuery } from "../core/url";

const SHOWN = 5;

export function NearMatches({ kind, name }: { kind: Api["SearchKind"]; name: string }) {
  const { data } = useGet<Api["SearchResult"]>(name ? withQuery("/api/search", { q: name }) : null);
  const hits = data?.hits.filter((hit) => hit.kind === kind).slice(0, SHOWN) ?? [];
  if (hits.length === 0) return null;
  return (
    <>
      Did you mean{" "}
      {hits.map((hit, at) => (
        <span key={hit.name}>
          {at > 0 && " or "}
          <a class="link" href={subjectHref(kind, hit.name)}>
            {safe(hit.name, 80)}
          </a>
        </span>
      ))}
      ?
    </>
  );
}
