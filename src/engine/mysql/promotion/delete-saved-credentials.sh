# Deletes the credentials that `keep.sh` saved.
file=$(kept)
rm -f "$file"
ok
