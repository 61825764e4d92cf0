# Turns off the $setting that makes the server read-only.
setting=$1

sql "SET GLOBAL $setting = OFF;"
echo "$setting is off"
