// Text that a page must show as text. If any of it runs, `visit` fails.

export const HOSTILE = {
  markup: '"><img src=x onerror=alert(1)>',
  script: "</script><script>alert(2)</script>",
  link: "javascript:alert(3)",
  path: "../a/b?c=%zz&d#e",
  shell: "'; echo $(id) `id` '",
  rightToLeft: "invoice\u202Efdp.exe",
  /** Not for the arguments of a command: send it as input. */
  nul: "before\0after",
  /** Just below the default limit of a record. */
  huge: "W".repeat(1_000_000),
};
