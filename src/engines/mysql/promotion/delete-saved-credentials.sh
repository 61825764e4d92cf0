# Deletes the credentials that `save-credentials.sh` saved.
file=$(credentials_file)
rm -f "$file" "${file%-*}-start"
ok
