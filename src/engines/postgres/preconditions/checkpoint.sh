# Writes the dirty buffers while the server still serves, so that its shutdown ends within the grace period. The second checkpoint
# is for the changes during the first. A server that cannot write one may need its restart all the more.
connect -c "SET statement_timeout = '240s'" -c CHECKPOINT -c "SET statement_timeout = '30s'" -c CHECKPOINT ||
  ok "warning: the checkpoint has not completed, so the shutdown may be slow"
ok
