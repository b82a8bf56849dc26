# Move this file to .github/workflows/release.yaml. The runner needs the stadion binary, Docker and a login to your registry.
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
      IMAGE: registry.example.com/shop-web # the same as in environments/
    steps:
      - uses: actions/checkout@v4
      - run: docker build -t "$IMAGE:$GITHUB_SHA" web && docker push "$IMAGE:$GITHUB_SHA"
      - run: sh release.sh staging "$GITHUB_SHA"
      - run: sh release.sh production "$GITHUB_SHA"
