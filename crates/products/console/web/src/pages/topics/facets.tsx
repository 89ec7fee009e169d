// Narrows the list by the prefixes of names, one word at a time.
import { format, hrefWith, param, safe, type Api } from "../../kit";

export function Facets({ facets, matching }: Api["TopicList"]) {
  const chosen = param("prefix");
  const parents = [...chosen.matchAll(/\.(?=.)/g)].map(({ index }) => chosen.slice(0, index + 1));
  const link = (prefix: string, topics?: number) => {
    const isChild = prefix.length > chosen.length;
    return (
      <a
        key={prefix}
        class={isChild ? "in1" : undefined}
        href={hrefWith({ prefix })}
        aria-current={prefix === chosen || undefined}
      >
        <span class="clip">{safe(isChild ? prefix.slice(chosen.length) : prefix) || "all"}</span>
        <span>{topics != null && format.count(topics)}</span>
      </a>
    );
  };
  const links = [
    ...(chosen ? ["", ...parents] : []).map((prefix) => link(prefix)),
    link(chosen, matching),
    // The facets of the previous prefix stay until the new ones arrive.
    ...facets
      .filter(({ prefix }) => prefix !== chosen && prefix.startsWith(chosen))
      .map(({ prefix, topics }) => link(prefix, topics)),
  ];
  return (
    <nav class="facets wide-only" aria-label="Names by prefix">
      <h2>Names by prefix</h2>
      {links}
    </nav>
  );
}
