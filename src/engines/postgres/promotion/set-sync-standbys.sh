# Sets synchronous_standby_names to $standby_names on a standby; it takes effect with the promotion.
standby_names=$1

save_setting synchronous_standby_names
set_settings synchronous_standby_names "$standby_names"
reload
ok
