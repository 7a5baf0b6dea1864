# Runs every lab of e2e/nightly.txt, each in a job of its own.
name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-24.04
    outputs:
      labs: ${{ steps.list.outputs.labs }}
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - id: list
        run: echo "labs=$(e2e/nightly.sh --list | jq -cnR '[inputs]')" >>"$GITHUB_OUTPUT"

  lab:
    name: ${{ matrix.lab }}
    needs: list
    strategy:
      fail-fast: false
      matrix:
        lab: ${{ fromJSON(needs.list.outputs.labs) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 70
    container: # as in ci.yml
      image: golang:1.27-bookworm
      options: --privileged --init
      volumes: [/tmp, /cache]
    defaults:
      run: {shell: bash}
    env:
      XDG_CACHE_HOME: /cache
      LAB: ${{ matrix.lab }}
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0, persist-credentials: false}
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v2
        with: {micromamba-binary-path: /usr/local/bin/micromamba, init-shell: none, generate-run-shell: false}
      - name: Install npm, which brings Azurite
        if: matrix.lab == 'stores'
        uses: actions/setup-node@v5
        with: {node-version: 26}
      - run: make -s nightly ONLY="$LAB" | tee -a "$GITHUB_STEP_SUMMARY"
      - if: always()
        uses: actions/upload-artifact@v6
        with: {name: "log-${{ matrix.lab }}", path: bin/nightly}
