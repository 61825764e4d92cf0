# Sets synchronous_standby_names to $1 on a standby; it takes effect with the promotion.
keep synchronous_standby_names
put synchronous_standby_names "$1"
reload
ok
