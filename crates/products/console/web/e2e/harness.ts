// What the browser tests share. README.md in this folder has an example.

export { audit } from "./harness/audit";
export { DESKTOP, PHONE, clipboard, download, settle, tabTo, visit } from "./harness/browser";
export { drop, saveFile } from "./harness/drop";
export { HOSTILE } from "./harness/hostile";
export { Site, useDemo, useNode, useSecureNode } from "./harness/site";
export { until } from "./harness/until";
