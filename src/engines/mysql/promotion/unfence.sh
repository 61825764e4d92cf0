# Makes the old primary writable again.
make_writable
ok
