contact_links:
  - name: Report a vulnerability
    url: https://github.com/kubectl-stateful/kubectl-stateful/security/advisories/new
    about: Report it privately, not in an issue.
