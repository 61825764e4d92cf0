# Defines `tool`, which runs one of RabbitMQ's tools.
# Each starts an Erlang VM, by default with a scheduler for each core of the node that spins while it waits.
export ERL_AFLAGS="+S 1:1 +sbwt none +sbwtdcpu none +sbwtdio none ${ERL_AFLAGS-}"
tool() { with_room 96 "$@"; }
