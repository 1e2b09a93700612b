# A tag such as v0.8.0 makes a draft release, with the package, the tarball and their checksums.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container:
      # The package needs the glibc that it was built with, and Debian 12 has the oldest that is supported.
      image: swift:6.3-bookworm
      options: --privileged --init
    steps:
      - name: Install make
        run: apt-get update && apt-get install --yes --no-install-recommends make
      - uses: actions/checkout@v4
      - name: Build
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          make release
      - name: Check that the tag names this release
        run: test "v$(.build/release/kintsugi --version | cut -d' ' -f1)" = "$GITHUB_REF_NAME"
      - name: Test the optimized binary
        run: |
          make lint
          make test BINARY=.build/release/kintsugi
      - uses: actions/upload-artifact@v4
        with:
          name: dist
          path: dist
          if-no-files-found: error

  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: dist
      - name: Draft the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          sha256sum --check SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "Kintsugi ${GITHUB_REF_NAME#v}" \
            --notes "Read CHANGELOG.md before you upgrade." kintsugi* SHA256SUMS
