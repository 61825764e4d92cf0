name: book

on:
  push:
    branches: [main]

permissions:
  contents: read

concurrency:
  group: pages

jobs:
  publish:
    runs-on: ubuntu-24.04
    permissions:
      contents: read
      pages: write # publishes the book
      id-token: write # proves where it was built
    environment:
      name: github-pages
      url: ${{ steps.deploy.outputs.page_url }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: make book
      - uses: actions/upload-pages-artifact@v4
        with:
          path: target/book
      - id: deploy
        uses: actions/deploy-pages@v4
