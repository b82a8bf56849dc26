# Publishes a release when a tag such as v0.1.0 is pushed. CONTRIBUTING.md describes the steps.
name: Release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  ci:
    uses: ./.github/workflows/ci.yml
  vulncheck:
    uses: ./.github/workflows/vulncheck.yml
  publish:
    needs: [ci, vulncheck]
    runs-on: ubuntu-latest
    timeout-minutes: 60
    permissions:
      contents: write
      packages: write
      id-token: write
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/checkout@9c091bb21b7c1c1d1991bb908d89e4e9dddfe3e0 # v7.0.0
      - uses: actions/setup-go@924ae3a1cded613372ab5595356fb5720e22ba16 # v6.5.0
        with:
          go-version-file: go.mod
          cache: false
      - name: Check that the tag matches the VERSION file
        run: |
          version=$(cat cmd/stadion/version/VERSION)
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "::error::The tag is $GITHUB_REF_NAME, but cmd/stadion/version/VERSION contains $version."
            exit 1
          fi
          echo "VERSION=$version" >>"$GITHUB_ENV"
      - run: make release
      - name: Push the image
        run: |
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          make image IMAGE="ghcr.io/${GITHUB_REPOSITORY,,}"
      - uses: sigstore/cosign-installer@6f9f17788090df1f26f669e9d70d6ae9567deba6
      - name: Sign the checksums
        run: cosign sign-blob --yes --bundle dist/SHA256SUMS.bundle dist/SHA256SUMS
      - name: Create the release
        run: |
          awk -v heading="## $VERSION" '/^## / { inside = $0 == heading; next } inside' .github/CHANGELOG.md >"$RUNNER_TEMP/notes.md"
          prerelease=false
          [[ $VERSION != *-* ]] || prerelease=true
          gh release create "$GITHUB_REF_NAME" --verify-tag --title "Stadion $VERSION" --prerelease="$prerelease" \
            --notes-file "$RUNNER_TEMP/notes.md" dist/*
