# See docs/internals/releasing.md. The jobs that can publish run no code from the project or its dependencies.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+", "v[0-9]+.[0-9]+.[0-9]+-*"]

permissions: {}

env:
  CHANNEL: ${{ contains(github.ref_name, '-') && 'next' || 'latest' }}

jobs:
  ci:
    uses: ./.github/workflows/ci.yml
    permissions:
      contents: read

  package:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: "26"
      - name: Check that the tag matches both packages
        run: test "$GITHUB_REF_NAME" = "v$(jq -r .version package.json sdk/javascript/package.json | uniq)"
      - name: Check that the changelog has a dated entry
        run: grep -Ex "## ${GITHUB_REF_NAME#v} \([0-9]{4}-[0-9]{2}-[0-9]{2}\)" CHANGELOG.md
      - name: Set the repository URL, which npm provenance requires
        run: |
          url="git+$GITHUB_SERVER_URL/$GITHUB_REPOSITORY.git"
          npm pkg set repository.type=git "repository.url=$url"
          cd sdk/javascript
          npm pkg set repository.type=git "repository.url=$url" repository.directory=sdk/javascript
      - run: npm ci --no-audit --no-fund
      - run: npm run pack-check
      - run: npm pack . ./sdk/javascript --ignore-scripts
      - uses: actions/upload-artifact@v5
        with:
          name: package
          path: "*.tgz"
          if-no-files-found: error

  image:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Build
        run: >-
          docker build -f deploy/Containerfile -t millrace
          --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
          --label "org.opencontainers.image.revision=$GITHUB_SHA" .
      - name: Start a broker, produce and consume
        run: |
          docker run -d --name broker millrace \
            start --config /etc/millrace/broker.properties --advertise 127.0.0.1:9092
          trap 'docker logs broker' EXIT
          timeout 120 sh -c \
            'until docker inspect -f "{{.State.Health.Status}}" broker | grep -x healthy; do sleep 2; done'
          echo hello | docker exec -i broker millrace produce greetings
          test "$(docker exec broker millrace consume greetings --exit-at-end)" = hello
      - run: docker save -o image.tar millrace
      - uses: actions/upload-artifact@v5
        with:
          name: image
          path: image.tar
          if-no-files-found: error

  publish-package:
    needs: [ci, package, image]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    environment: release
    strategy:
      fail-fast: false
      matrix:
        package: [millrace, millrace-client]
    permissions:
      id-token: write
    steps:
      - uses: actions/setup-node@v5
        with:
          node-version: "26"
      - uses: actions/download-artifact@v5
        with:
          name: package
      - name: Publish
        env:
          PACKAGE: ${{ matrix.package }}
          # Needed only until trusted publishing is set up.
          NPM_TOKEN: ${{ secrets.NPM_TOKEN }}
        run: |
          if [ -n "$NPM_TOKEN" ]; then
            registry=$(npm config get registry)
            npm config set "${registry#https:}:_authToken" "$NPM_TOKEN"
          fi
          npm publish "./$PACKAGE-${GITHUB_REF_NAME#v}.tgz" \
            --ignore-scripts --provenance --access public --tag "$CHANNEL"

  publish-image:
    needs: publish-package
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      packages: write
    steps:
      - uses: actions/download-artifact@v5
        with:
          name: image
      - name: Publish
        env:
          TOKEN: ${{ github.token }}
        run: |
          docker load -i image.tar
          docker login ghcr.io -u "$GITHUB_ACTOR" --password-stdin <<< "$TOKEN"
          for tag in "${GITHUB_REF_NAME#v}" "$CHANNEL"; do
            docker tag millrace "ghcr.io/${GITHUB_REPOSITORY,,}:$tag"
            docker push "ghcr.io/${GITHUB_REPOSITORY,,}:$tag"
          done
