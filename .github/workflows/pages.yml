# Publishes the book on GitHub Pages, once "GitHub Actions" is chosen as their source (Settings, Pages).
name: pages

on:
  push:
    branches: [main]
  workflow_dispatch:

permissions:
  contents: read
  pages: write
  id-token: write

concurrency:
  group: pages

jobs:
  settings:
    runs-on: ubuntu-26.04
    timeout-minutes: 5
    outputs:
      source: ${{ steps.pages.outputs.source }}
    steps:
      - id: pages
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          if answer=$(gh api "repos/$GITHUB_REPOSITORY/pages" --jq .build_type 2>&1); then
            echo "source=$answer" >>"$GITHUB_OUTPUT"
          elif [[ $answer == *"HTTP 404"* ]]; then
            echo "::notice::The book wasn't published, because GitHub Pages isn't enabled."
          else
            echo "$answer" >&2
            exit 1
          fi

  publish:
    needs: settings
    if: needs.settings.outputs.source == 'workflow'
    runs-on: ubuntu-26.04
    timeout-minutes: 30
    environment:
      name: github-pages
      url: ${{ steps.publish.outputs.page_url }}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - uses: ./.github/actions/micromamba
      - run: .ci/run book
      - uses: actions/upload-pages-artifact@v5
        with:
          path: target/book
      - id: publish
        uses: actions/deploy-pages@v5
