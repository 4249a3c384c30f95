# Runs every group of tests/run once a week, so that none depends on somebody's memory.
# This workflow has never run on GitHub: see CONTRIBUTING.md.
name: All test groups

on:
  schedule:
    - cron: "17 2 * * 6"
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      groups: ${{ steps.list.outputs.groups }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - id: list
        run: echo "groups=$(tests/run --all --dry-run | jq --raw-input --compact-output 'split(" ")')" >>"$GITHUB_OUTPUT"

  group:
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    strategy:
      fail-fast: false
      matrix:
        group: ${{ fromJSON(needs.list.outputs.groups) }}
    # The tests need Debian 12, and start hosts in namespaces of their own.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init --volume /var/cache/lockkeeper-tests --volume /var/tmp
    steps:
      - uses: actions/checkout@v4
        with:
          # Some groups build earlier releases.
          fetch-depth: 0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Install Python
        run: |
          micromamba create --yes --prefix /opt/python --channel conda-forge "python=$(cat .python-version)"
          mkdir /opt/python-only
          ln -s /opt/python/bin/python3 /opt/python-only/python3
          echo /opt/python-only >>"$GITHUB_PATH"
      - name: Run the group
        env:
          GROUP: ${{ matrix.group }}
        run: |
          git config --global safe.directory "$GITHUB_WORKSPACE"
          rustup component add clippy rustfmt
          tests/run "$GROUP"
