name: Long tests
on:
  schedule:
    - cron: "17 2 * * 6"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  list:
    runs-on: ubuntu-latest
    timeout-minutes: 5
    outputs:
      targets: ${{ steps.list.outputs.targets }}
    steps:
      - uses: actions/checkout@v4
      - id: list
        run: |
          echo "targets=$(make -s --eval 'list: ; @echo $(LONG)' list | jq -cR 'split(" ")')" >>"$GITHUB_OUTPUT"
  # Together, the targets of "make test-long" exceed the time limit of one job.
  test:
    needs: list
    runs-on: ubuntu-latest
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        target: ${{ fromJSON(needs.list.outputs.targets) }}
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
          cache-dependency-path: "**/go.sum"
      - uses: mamba-org/setup-micromamba@v2
      - run: sudo env "PATH=$PATH" CI=true GOFLAGS=-buildvcs=false make test-long LONG=${{ matrix.target }}
      - uses: actions/upload-artifact@v4
        if: always() && matrix.target == 'test-cover-binary'
        with:
          name: coverage
          path: bin/cover/index.html
