# Publishes the site that a release has built. By default, the environment `github-pages` accepts
# only the default branch. A release runs on a tag, but `workflow_run` runs on that branch.
name: Site
on:
  workflow_run:
    workflows: [Release]
    types: [completed]
permissions:
  actions: read
  pages: write
  id-token: write
jobs:
  site:
    # A pull request could add a workflow with the same name.
    if: github.event.workflow_run.conclusion == 'success' && github.event.workflow_run.event == 'push'
    runs-on: ubuntu-26.04
    environment: github-pages
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: site
          run-id: ${{ github.event.workflow_run.id }}
          github-token: ${{ github.token }}
      - run: tar -xzf quorate-*-site.tar.gz
      - uses: actions/upload-pages-artifact@v5
        with:
          path: site
      - uses: actions/deploy-pages@v5
