# Deletes the backup of `import.sh`.
rm -f "$directory/kubectl-stateful.earlier-configuration"
ok
