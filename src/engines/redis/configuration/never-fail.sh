# Precedes all other parts of `restore.sh`. Members may be held until that step ends, and a repetition would fail again.
failed() { ok "warning: values from the memory of the server were not applied again: ${*:-it rejects the login}"; }
