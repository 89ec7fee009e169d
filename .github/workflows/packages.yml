# Builds the archive, the Debian package and the container image for a tag, and keeps them as an artifact of the run.
name: Packages

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  packages:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: rustup toolchain install
      - run: cargo xtask package
      - name: Compare the tag with the version
        if: github.ref_type == 'tag'
        run: test "v$(target/dist/mainstem --version | cut -d ' ' -f 2)" = "$GITHUB_REF_NAME"
      - uses: actions/upload-artifact@v6
        with:
          name: packages
          path: target/packages
          if-no-files-found: error
