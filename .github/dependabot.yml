# One pull request a month for each ecosystem. The modules and packages in the other folders of .ci pin the versions of third-party
# programs that the manual names as tested, so they are updated by hand.
version: 2
updates:
  - package-ecosystem: gomod
    directories: [/, /compat-tests, /.ci/release]
    schedule:
      interval: monthly
    commit-message:
      prefix: deps
    ignore:
      - dependency-name: github.com/mesos/mesos-go # The project requires v0.0.11.
    groups:
      modules:
        patterns: ["*"]
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
    commit-message:
      prefix: ci
    groups:
      actions:
        patterns: ["*"]
