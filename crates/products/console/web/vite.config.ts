// Builds one flat directory, which the server offers at /assets.
import { createHash } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { brotliCompressSync } from "node:zlib";
import { defineConfig, type Plugin } from "vite";

const base = "/assets/";

/** Modules run after the first paint, and the CSP forbids inline scripts. So the theme needs a classic script. */
function earlyTheme(): Plugin {
  const source = readFileSync("src/shell/early-theme.js");
  const fileName = `theme-${createHash("sha256").update(source).digest("hex").slice(0, 8)}.js`;
  return {
    name: "early-theme",
    buildStart() {
      this.emitFile({ type: "asset", fileName, source });
    },
    transformIndexHtml: () => [{ tag: "script", attrs: { src: base + fileName }, injectTo: "head" }],
  };
}

const brotli: Plugin = {
  name: "brotli",
  writeBundle({ dir = "." }, bundle) {
    for (const file of Object.keys(bundle).map((name) => join(dir, name))) {
      writeFileSync(`${file}.br`, brotliCompressSync(readFileSync(file)));
    }
  },
};

export default defineConfig({
  base,
  plugins: [earlyTheme(), brotli],
  build: {
    outDir: "../assets",
    assetsDir: "",
    emptyOutDir: true,
    // The first versions with light-dark().
    target: ["chrome123", "firefox120", "safari17.5"],
    modulePreload: { polyfill: false },
    reportCompressedSize: false,
    rolldownOptions: {
      // Brotli takes most of the time, which is fine.
      checks: { pluginTimings: false },
      output: {
        chunkFileNames: ({ facadeModuleId, name }) =>
          `${facadeModuleId?.match(/(\w+)\/page\.tsx$/)?.[1] ?? name}-[hash].js`,
      },
    },
  },
});
