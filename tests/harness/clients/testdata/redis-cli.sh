# The driver for hiredis, by way of redis-cli. For bash.
set -eu
mode=$1 db=$2 prefix=$3 addr=$4
cli=(redis-cli -h "${addr%:*}" -p "${addr#*:}" -n "$db")
if [ "$mode" = cluster ]; then cli+=(-c); fi

# ask sends the commands through one connection, and prints the lines of their replies.
ask() { printf '%s\n' "$@" | "${cli[@]}" | grep -v '^-> Redirected'; }

echo version "$(redis-cli --version | cut -d ' ' -f 2)"
echo string $(ask "SET ${prefix}string héllo" "GET ${prefix}string" | tail -n 1)
echo hash $(ask "HSET ${prefix}hash f v" "HGETALL ${prefix}hash" | tail -n 1)
echo list $(ask "RPUSH ${prefix}list a b" "LRANGE ${prefix}list 0 -1" | tail -n 2)
echo set $(ask "SADD ${prefix}set a" "SMEMBERS ${prefix}set" | tail -n 1)
echo zset $(ask "ZADD ${prefix}zset 1.5 a" "ZRANGE ${prefix}zset 0 -1 WITHSCORES" | tail -n 2)
echo stream $(ask "XADD ${prefix}stream 1-1 f v" "XRANGE ${prefix}stream - +" | sed -n '2p;4p')
# A redirect within MULTI would lose the transaction, so DEL finds the owner first.
echo transaction $(ask "DEL ${prefix}transaction" MULTI "INCR ${prefix}transaction" "INCR ${prefix}transaction" EXEC | tail -n 2)
echo script $(ask "EVAL \"return redis.call('INCRBY', KEYS[1], ARGV[1])\" 1 ${prefix}script 7")

# The confirmation has three lines, and so has the message.
exec {sub}< <(exec "${cli[@]}" SUBSCRIBE "${prefix}channel")
listener=$!
for _ in 1 2 3; do read -r -u $sub line; done
ask "PUBLISH ${prefix}channel hello" >/dev/null
for _ in 1 2 3; do read -r -u $sub line; done
echo pubsub "$line"
kill $listener

coproc writer { exec "${cli[@]}" 2>&1; }
echo ready
while read -r number; do
	echo "RPUSH ${prefix}writes $number" >&"${writer[1]}"
	line=
	while [[ -z $line || $line == '-> Redirected'* ]]; do read -r -u "${writer[0]}" line; done
	if [[ $line =~ ^[0-9]+$ ]]; then echo ok; else echo error "$line"; fi
done
