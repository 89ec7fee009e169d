// Drags a file from the disk onto a page, as the operating system does.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Page } from "playwright-core";
import type { Site } from "./site";

/** Saves the file in the site's directory, and returns its path. */
export function saveFile(site: Site, name: string, content: string | Uint8Array): string {
  const path = join(site.dir, name);
  writeFileSync(path, content);
  return path;
}

export async function drop(page: Page, files: string[], at = { x: 300, y: 250 }): Promise<void> {
  const browser = await page.context().newCDPSession(page);
  const drag = (type: "dragEnter" | "dragOver" | "drop") =>
    browser.send("Input.dispatchDragEvent", { type, ...at, data: { items: [], files, dragOperationsMask: 1 } });
  await drag("dragEnter");
  await drag("dragOver");
  await page.getByText("Drop the file to see its columns").waitFor();
  await drag("drop");
}
