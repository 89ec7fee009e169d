// The sections of the navigation, and how a test moves between them.

import type { Page } from "playwright-core";
import { settle } from "./harness";

export const SECTIONS = [
  { title: "Topics", path: "/topics", key: "t", hasItems: true },
  { title: "Groups", path: "/groups", key: "g", hasItems: true },
  { title: "Pipelines", path: "/pipelines", key: "p", hasItems: true },
  { title: "Schemas", path: "/schemas", key: "s", hasItems: true },
  { title: "Connectors", path: "/connectors", key: "c", hasItems: true },
  { title: "SQL", path: "/sql", key: "q", hasItems: false },
  { title: "Alerts", path: "/alerts", key: "a", hasItems: false },
  { title: "Cluster", path: "/cluster", key: "n", hasItems: false },
  { title: "Access", path: "/access", key: "u", hasItems: false },
  { title: "Overview", path: "/", key: "o", hasItems: false },
];

export const menuLink = (page: Page, name: string) =>
  page.getByRole("navigation", { name: "Main" }).getByRole("link", { name });

export async function press(page: Page, ...keys: string[]): Promise<void> {
  for (const key of keys) await page.keyboard.press(key);
}

/** Waits until the page at `path` has loaded. */
export async function arrive(page: Page, path: string | RegExp): Promise<void> {
  await page.waitForURL(({ pathname }) => (typeof path === "string" ? pathname === path : path.test(pathname)));
  await settle(page);
}
