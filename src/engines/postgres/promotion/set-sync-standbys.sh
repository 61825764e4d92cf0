# Sets synchronous_standby_names to $1 on a standby; it takes effect with the promotion.
save_setting synchronous_standby_names
set_settings synchronous_standby_names "$1"
reload
ok
