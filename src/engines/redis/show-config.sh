# Returns the configuration file of this master in Base64. It may have passwords.
role=$(cli ROLE | head -n 1)
if [ "$role" != master ]; then failed "it is no longer the master"; fi
find_config || failed "it has no configuration file"
encoded=$(base64 <"$file")
line=$(printf %s "$encoded" | tr -d '\n')
ok "$line"
