# Move this file to .github/workflows/release.yaml. The runner needs the stadion binary.
name: release
on:
  push:
    branches: [main]
concurrency: release
jobs:
  release:
    runs-on: self-hosted
    env:
      STADION_URL: https://stadion.example.com
      STADION_TOKEN: ${{ secrets.STADION_TOKEN }}
    steps:
      - uses: actions/checkout@v4
      - run: sh release.sh staging "$GITHUB_SHA"
      - run: sh release.sh production "$GITHUB_SHA"
