# A connection string passes between pods in hexadecimal.
to_hex() { printf %s "$1" | od -An -v -tx1 | tr -d ' \n'; }
# Decodes $1 into $decoded. The member that has sent it may be compromised.
from_hex() {
  case $1 in *[!0-9a-f]*) failed "the other member has sent unexpected characters" ;; esac
  if [ "${#1}" -gt 2046 ]; then failed "the other member has sent more than the 1023 bytes of a connection string"; fi
  escapes='' digits=$1
  while [ "${#digits}" -ge 2 ]; do
    byte=$((0x${digits%"${digits#??}"})) digits=${digits#??}
    if [ "$byte" -lt 32 ]; then failed "the other member has sent control characters"; fi
    escapes="$escapes\\0$((byte / 64))$((byte / 8 % 8))$((byte % 8))"
  done
  decoded=$(printf %b "$escapes")
}
