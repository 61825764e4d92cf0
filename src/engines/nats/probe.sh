# Prints the state and the streams of the local server.
print_section server get /varz || exit
print_section streams get '/jsz?accounts=true&streams=true&config=true&limit=1000000'
# Only users of the system account get a response to this.
system() { request "\$SYS.REQ.SERVER.PING" >/dev/null && echo yes; }
print_section system system
echo '# end'
