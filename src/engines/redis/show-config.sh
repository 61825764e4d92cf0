# Returns the configuration file of this master in Base64. It may have passwords.
role=$(cli ROLE | head -n 1)
if [ "$role" != master ]; then failed "it is no longer the master"; fi
find_config || failed "it has no configuration file"
content=$(cat "$file")
print_without_module() { if is_no_bundled_module "$1"; then printf '%s\n' "$1"; fi; }
if has_repeated_modules; then content=$(each_line print_without_module "$content"); fi
encoded=$(printf '%s\n' "$content" | base64)
line=$(printf %s "$encoded" | tr -d '\n')
ok "$line"
