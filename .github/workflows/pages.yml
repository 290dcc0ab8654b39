# Publishes the book on GitHub Pages.
# The repository needs "GitHub Actions" as the source of its pages (Settings, Pages).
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
  publish:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    environment:
      name: github-pages
      url: ${{ steps.publish.outputs.page_url }}
    steps:
      - uses: actions/checkout@v7
      - run: .ci/run book
      - uses: actions/upload-pages-artifact@v5
        with:
          path: target/book
      - id: publish
        uses: actions/deploy-pages@v5
