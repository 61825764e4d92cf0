# Sets $sentinels to the addresses of the sentinels that monitor this server from other pods.
clients=$(cli CLIENT LIST)
sentinels=$(outside_sentinels "$clients")
if [ -z "$sentinels" ]; then again "no sentinel is connected"; fi
