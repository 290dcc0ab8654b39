# GitHub hosts this runner, but actionlint 1.7.12 doesn't know its label.
self-hosted-runner:
  labels: [ubuntu-26.04]
