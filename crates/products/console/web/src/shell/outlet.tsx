// Loads the current page. If that fails, or the page throws, the frame still works.
import type { ComponentType } from "preact";
import { useErrorBoundary, useLayoutEffect, useState } from "preact/hooks";
import { Failure, asFailure } from "../api/http";
import type { Resource } from "../api/live";
import { Page, type PageProps } from "../kit/page";
import { Failed, Loading } from "../kit/states";

const PAGES = import.meta.glob<ComponentType<PageProps>>("../pages/*/page.tsx", { import: "default" });

export function Outlet({ page, name, tab }: PageProps & { page: string | undefined }) {
  const load = PAGES[`../pages/${page}/page.tsx`];
  const [{ data: Content, error }, setModule] = useState<Resource<ComponentType<PageProps>>>({});
  const [crash] = useErrorBoundary((error) => console.error(error));
  useLayoutEffect(() => {
    load?.().then(
      (data) => setModule({ data }),
      (error) => setModule({ error: asFailure(error) }),
    );
  }, [load]);

  if (!load)
    return (
      <Page
        title="No such page"
        sentence={
          <>
            This address leads nowhere. Go to the <a href="/">overview</a>, or search with <kbd>/</kbd>.
          </>
        }
      />
    );
  if (error || crash) {
    const failure = new Failure(0, {
      what: "This page can't be shown.",
      why: asFailure(error ?? crash).what,
      remedy: "Reload it. The server may have stopped, or may have a new version.",
    });
    return (
      <Page title="Error">
        <Failed error={failure} />
      </Page>
    );
  }
  return Content ? <Content name={name} tab={tab} /> : <Loading />;
}
