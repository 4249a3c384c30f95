# For a tag vVERSION: builds the .deb, the .rpm and the MSI, and attaches them with their checksums to a draft release.
# Started by hand, it builds the same and releases nothing. This workflow has never run on GitHub: see CONTRIBUTING.md.
name: Release

on:
  push:
    tags: ["v[0-9]*"]
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

env:
  # The rust-version of Cargo.toml.
  RUSTUP_TOOLCHAIN: "1.100"

jobs:
  # The packages take their version from Cargo.toml, so a wrong tag would publish them under another name.
  version:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Compare the tag with Cargo.toml
        if: github.ref_type == 'tag'
        run: |
          version=$(sed -n 's/^version = "\(.*\)"$/\1/p' Cargo.toml)
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "::error::The tag is $GITHUB_REF_NAME, but Cargo.toml has version $version."
            exit 1
          fi

  # A vulnerability fails the job. Warnings, such as for an unmaintained crate, are only printed.
  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Install cargo-audit
        run: |
          rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
          cargo install --locked --version 0.23.0 cargo-audit
      - name: Check Cargo.lock
        run: cargo audit

  linux:
    needs: version
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Install the tools
        run: |
          sudo apt-get update
          sudo apt-get install --yes --no-install-recommends python3-venv
          rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - name: Build the .deb and the .rpm
        run: deploy/package/build --output packages
      - name: Run the demo with the packaged program
        run: |
          dpkg-deb --extract packages/*.deb "$RUNNER_TEMP/unpacked"
          "$RUNNER_TEMP/unpacked/usr/bin/lockkeeper" demo
      - uses: actions/upload-artifact@v4
        with:
          name: packages-linux
          path: packages/
          if-no-files-found: error

  windows:
    needs: version
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Install the tools
        run: |
          sudo apt-get update
          sudo apt-get install --yes --no-install-recommends gcc-mingw-w64-x86-64-posix wixl msitools
          rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - name: Build the MSI
        run: deploy/windows/package
      - uses: actions/upload-artifact@v4
        with:
          name: packages-windows
          path: target/package/*.msi
          if-no-files-found: error

  # The only job that may write to the repository. It runs none of the project's code or dependencies.
  release:
    needs: [advisories, linux, windows]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          pattern: packages-*
          merge-multiple: true
          path: packages
      - name: Write the checksums
        working-directory: packages
        run: sha256sum -- *.deb *.rpm *.msi | tee SHA256SUMS
      - uses: actions/upload-artifact@v4
        with:
          name: checksums
          path: packages/SHA256SUMS
      - name: Create a draft release
        if: github.event_name == 'push'
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          gh release create "$GITHUB_REF_NAME" packages/* --draft --verify-tag --title "Lockkeeper ${GITHUB_REF_NAME#v}" \
            --notes "CHANGELOG.md says what has changed. The packages are not signed; check them with: sha256sum --check --ignore-missing SHA256SUMS"
