# Prints the state of the sentinel of this container, and `== end` last. Changes nothing.
print_sentinel ''
echo '== end'
