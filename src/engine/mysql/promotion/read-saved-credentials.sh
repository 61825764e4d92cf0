# Returns the credentials that `keep.sh` saved.
file=$(kept)
saved=$(cat "$file")
ok "$saved"
