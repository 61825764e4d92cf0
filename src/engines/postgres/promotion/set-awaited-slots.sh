# Sets synchronized_standby_slots to $slots on a new primary.
slots=$1

# A copy on the volume would override a later change of the template.
current=$(sql -c "SELECT translate(current_setting('synchronized_standby_slots'), ' \"', '')")
if [ "$current" = "$slots" ]; then ok; fi
is_fixed=$(sql -c "SELECT source = 'command line' FROM pg_settings WHERE name = 'synchronized_standby_slots'")
if [ "$is_fixed" = t ]; then
  ok "warning: logical consumers wait until the pod template sets synchronized_standby_slots=$slots"
fi
set_settings synchronized_standby_slots "$slots"
reload
ok
