// The address is the state. A component that reads it is drawn again when it changes.
import { computed, signal } from "@preact/signals";
import { withQuery, type Params } from "../core/url";

export const address = signal(new URL(location.href));
export const pathname = computed(() => address.value.pathname);

export function navigate(url: string, { replace = false } = {}) {
  const target = new URL(url, location.href);
  if (target.href === location.href) return;
  history[replace ? "replaceState" : "pushState"](null, "", target);
  address.value = target;
}

export const param = (name: string) => address.value.searchParams.get(name) ?? "";
export const hrefWith = (params: Params) => withQuery(address.value.pathname + address.value.search, params);
export const setParams = (params: Params, options?: { replace?: boolean }) => navigate(hrefWith(params), options);

function followLink(event: MouseEvent) {
  const link = (event.target as Element).closest("a[href]:not([download], [target])");
  const href = link?.getAttribute("href") ?? "";
  const isPage = /^(\?|\/(?!\/|api\/|metrics))/.test(href);
  if (!isPage || event.defaultPrevented || event.ctrlKey || event.metaKey || event.shiftKey || event.altKey) return;
  event.preventDefault();
  navigate(href);
}

export function startRouter() {
  addEventListener("popstate", () => (address.value = new URL(location.href)));
  addEventListener("click", followLink);
}
