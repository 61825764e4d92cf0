# Removes the lines with which this server would load its modules twice at its next start.
if find_writable_config && has_repeated_modules; then edit_config is_no_bundled_module; fi
ok
