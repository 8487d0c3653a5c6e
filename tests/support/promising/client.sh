# The client program of server.py: ADDRESS. It passes each line on.
echo '{"methods": ["read", "write", "cas", "delete", "compact", "watch",' \
    '"acquire", "release", "fenced_write", "transfer", "balances"]}'
while read -r request; do
    if [ -z "$connected" ] && ! exec 3<>"/dev/tcp/$1/7000"; then
        echo '{"fail": "no connection"}'
        continue
    fi
    connected=yes
    echo "$request" >&3
    read -r answer <&3 || exit 1
    echo "$answer"
done
