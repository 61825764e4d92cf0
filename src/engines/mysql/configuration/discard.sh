# Deletes the records that `import.sh` has kept.
rm -f "$earlier_file"
ok
