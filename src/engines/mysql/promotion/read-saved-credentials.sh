# Returns the credentials that `save-credentials.sh` saved.
file=$(credentials_file)
saved=$(cat "$file")
ok "$saved"
