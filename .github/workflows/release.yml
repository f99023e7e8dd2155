name: release
on:
  push: {tags: ['v[0-9]*']}
permissions: {contents: write}

jobs:
  release:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
        with: {fetch-depth: 0, persist-credentials: false}
      - uses: actions/setup-go@v5
        with: {go-version: '1.27', check-latest: true}
      - uses: docker/setup-buildx-action@v3
      - run: make packages
      - run: |
          docker buildx build -f deploy/Dockerfile --platform linux/amd64,linux/arm64 -t "varve:${GITHUB_REF_NAME#v}" \
            --build-arg "VERSION=$GITHUB_REF_NAME" --output type=oci,dest=dist/varve-image.tar .
      - run: |
          docker buildx build -f deploy/Dockerfile --platform linux/amd64,linux/arm64 --target dev \
            -t "varve-dev:${GITHUB_REF_NAME#v}" --build-arg "VERSION=$GITHUB_REF_NAME" \
            --output type=oci,dest=dist/varve-dev-image.tar .
      - run: gh release create "$GITHUB_REF_NAME" dist/* --draft --verify-tag --notes 'See CHANGELOG.md.'
        env: {GH_TOKEN: '${{ github.token }}'}
