# Prints the IP address of the pod that a server calls $reported_host. Fails unless that is in $table,
# a `model::RecipientTable`. A password goes to this address, never to the reported host.
recipient() {
  table=$1 reported_host=${2#\[}
  reported_host=${reported_host%\]}
  for entry in $table; do
    case $reported_host in "${entry%=*}" | "${entry%=*}".*) echo "${entry#*=}" && return ;; esac
  done
  return 1
}
# Whether a program may connect to the $reported_host itself. Unlike `recipient`, this accepts no name that only begins like that of a pod.
is_recipient() {
  table=$1 reported_host=${2#\[}
  case " $table" in *" ${reported_host%\]}="*) ;; *) return 1 ;; esac
}
