# Prints the state and the streams of the local server.
tell server get /varz || exit
tell streams get '/jsz?accounts=true&streams=true&config=true'
# Only users of the system account get a response to this.
system() { request '$SYS.REQ.SERVER.PING' >/dev/null && echo yes; }
tell system system
echo '# end'
