package forward

import (
	"strconv"
	"strings"
)

// The commands here have deterministic replies, on which Redis 8.8 and Valkey 9.1 agree. Unusual
// arguments are left to package compat.
//
// In a template, $s, $l, $h, $e, $z and $x are usually a key of a string, list, hash, set, sorted set
// and stream, and $k is any key. $v is a value, $i an index, $c a channel and $p a client's ID. $n
// is a number higher than all before it.

var dataCommands = strings.Split(`GET $s|GET $s|SET $s $v|SET $s $v|SET $s $v NX|SET $s $v XX GET|SET $s $v IFEQ $v|SET $s $v EX 9000|`+
	`MGET $s $s $k|MSET $s $v $s $v|MSETNX $s $v $s $v|INCR $s|DECRBY $s $v|APPEND $s $v|STRLEN $s|GETDEL $s|GETRANGE $s 0 $v|`+
	`SETNX $s $v|BITCOUNT $s|GETBIT $s $v|`+
	`LPUSH $l $v|RPUSH $l $v $v|LPOP $l|RPOP $l 2|LRANGE $l 0 -1|LLEN $l|LINDEX $l $i|LSET $l $i $v|LREM $l 0 $v|LTRIM $l 0 9|`+
	`LMOVE $l $l LEFT RIGHT|LPOS $l $v|LMPOP 2 $l $l LEFT|SORT $l|SORT $l DESC STORE $l|`+
	`HSET $h $v $v|HSET $h $v $v $v $v|HGET $h $v|HDEL $h $v|HGETALL $h|HINCRBY $h $v $v|HMGET $h $v $v|HLEN $h|HSETNX $h $v $v|`+
	`SADD $e $v $v|SREM $e $v|SCARD $e|SISMEMBER $e $v|SORT $e|SMOVE $e $e $v|SUNIONSTORE $e $e $e|SINTERCARD 2 $e $e|`+
	`ZADD $z $v $v|ZADD $z GT CH $v $v $v $v|ZINCRBY $z $v $v|ZREM $z $v|ZRANGE $z 0 -1 WITHSCORES|ZSCORE $z $v|ZRANK $z $v|`+
	`ZPOPMIN $z|ZCOUNT $z $v +inf|ZRANGESTORE $z $z 0 $v|`+
	`XADD $x MAXLEN 9 $n-1 f $v|XLEN $x|XRANGE $x - + COUNT 3|XREAD COUNT 2 STREAMS $x 0|XTRIM $x MAXLEN $v|`+
	`DEL $k|UNLINK $k $k|EXISTS $k $k|TYPE $k|RENAME $s $s|COPY $l $l REPLACE|MOVE $k 1|EXPIRE $k 9000|PERSIST $k|DBSIZE|`+
	`PING|ECHO $v|NOSUCH $v|GET|`+
	`EVAL "return {redis.pcall('INCR', KEYS[1]), ARGV[1]}" 1 $s $v|EVAL_RO "return redis.pcall('LRANGE', KEYS[1], 0, 2)" 1 $l|`+
	`EVAL "redis.pcall('DEL', KEYS[1]) return redis.pcall('RPUSH', KEYS[1], ARGV[1])" 1 $l $v|FCALL fetch 1 $s|`+
	`EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0`, "|")

// resetCommands undo the previous round.
var resetCommands = []string{
	"CLIENT UNPAUSE", "FLUSHALL", `CONFIG SET notify-keyspace-events ""`, "ACL SETUSER ann", "ACL DELUSER ann", "ACL LOG RESET",
	`SCRIPT LOAD "return 1"`,
	`FUNCTION LOAD REPLACE "#!lua name=lib\nredis.register_function('fetch', function(keys) return redis.pcall('GET', keys[1]) end)"`,
	"CONFIG RESETSTAT",
}

// queuedCommands join data commands in a transaction.
var queuedCommands = []string{
	"PUBLISH $c $v", "PUBLISH $c $v", "SPUBLISH $c $v", "PUBSUB NUMSUB $c $c", "PUBSUB NUMPAT", "CLIENT UNBLOCK $p",
	"CLIENT GETNAME", "CONFIG GET slowlog-max-len", "BLPOP $l 0",
}

const scriptPublish = `EVAL "return redis.call('PUBLISH', ARGV[1], ARGV[2])" 0`

var subscribeCommands = []string{
	"SUBSCRIBE $c", "SUBSCRIBE $c", "SSUBSCRIBE $c", "PSUBSCRIBE n*", "PSUBSCRIBE [ns][ep]*", "SUBSCRIBE __keyevent@0__:set",
	"PSUBSCRIBE __keyspace@?__:l0",
}

var reportCommands = []string{
	"PUBSUB CHANNELS", "PUBSUB CHANNELS n*", "PUBSUB NUMSUB $c $c", "PUBSUB NUMPAT", "PUBSUB SHARDCHANNELS", "PUBSUB SHARDNUMSUB $c",
	"CLIENT LIST", "CLIENT LIST TYPE pubsub", "CLIENT LIST TYPE normal", "CLIENT LIST ID $p", "CLIENT UNBLOCK $p",
	"CLIENT KILL ID 999999999", "CLIENT KILL 127.0.0.1:1", "CLIENT TRACKING ON REDIRECT 999999999",
	"INFO clients", "INFO stats", "INFO commandstats", "INFO errorstats", "INFO keyspace", "INFO replication", "ACL LOG 128", "KEYS *",
}

// valkeyReports use the filters that only Valkey has.
var valkeyReports = []string{
	"CLIENT LIST NAME worker$v", "CLIENT LIST NOT-NAME worker$v", "CLIENT LIST DB 1", "CLIENT LIST FLAGS P", "CLIENT LIST USER default",
	"CLIENT LIST LIB-NAME lib$v", "CLIENT LIST NOT-ID $p $p", "CLIENT LIST SKIPME yes NOT-TYPE pubsub",
}

var connectionCommands = []string{
	"CLIENT SETNAME worker$v", "CLIENT SETNAME worker$v", "CLIENT GETNAME", "CLIENT ID", "CLIENT SETINFO LIB-NAME lib$v",
	"CLIENT NO-EVICT ON", "CLIENT NO-TOUCH ON", "CLIENT NO-TOUCH OFF", "SELECT 0", "SELECT 0", "SELECT 1",
}

var settings = []struct {
	name   string
	values []string
}{
	{"notify-keyspace-events", []string{`""`, "E$", "Kl", "KEg$l"}},
	{"maxmemory", []string{"0", "10gb", "20gb"}},
	{"maxmemory-policy", []string{"noeviction", "allkeys-lru", "volatile-ttl"}},
	{"maxmemory-samples", []string{"3", "5", "10"}},
	{"slowlog-max-len", []string{"10", "128", "-1"}},
	{"slowlog-log-slower-than", []string{"-1", "10000", "x"}},
	{"timeout", []string{"0", "9000"}},
	{"tcp-keepalive", []string{"60", "300"}},
	{"latency-tracking", []string{"yes", "no"}},
	{"client-query-buffer-limit", []string{"2mb", "1gb"}},
	{"hash-max-listpack-entries", []string{"64", "128"}},
	{"busy-reply-threshold", []string{"5000", "6000"}},
	{"lazyfree-lazy-expire", []string{"yes", "no"}},
}

var (
	userRules          = []string{"+get ~s*", "+get +set ~s0", "+set +lpush allkeys", "-get", "resetkeys", "+publish resetchannels &news", "-publish"}
	restrictedCommands = []string{"GET $s", "SET $s $v", "LPUSH $l $v", "PUBLISH $c $v", "PUBSUB NUMPAT", "CLIENT KILL ID 999999999"}
	monitoredCommands  = []string{"GET $s", "SET $s $v", "LPUSH $l $v", "ECHO $v", "PUBLISH none $v", "CONFIG GET timeout", "DEL $k"}
)

func (r *round) pick(from ...string) string { return from[r.IntN(len(from))] }

// commands instantiates n random templates.
func (r *round) commands(templates []string, n int) (lines []string) {
	for range n {
		lines = append(lines, r.expand(r.pick(templates...)))
	}
	return lines
}

func (r *round) expand(template string) string {
	if r.cluster.routed && r.tag == "" && !splits(template) {
		defer r.useOneSlot()()
	}
	parts := strings.Split(template, "$")
	for i, part := range parts[1:] {
		parts[1+i] = r.word(part[0]) + part[1:]
	}
	return strings.Join(parts, "")
}

func (r *round) word(kind byte) string {
	switch kind {
	case 'v':
		return strconv.Itoa(1 + r.IntN(6))
	case 'i':
		return strconv.Itoa(r.IntN(7) - 3)
	case 'n':
		r.serial++
		return strconv.Itoa(r.serial)
	case 'c':
		return r.pick("news", "news", "sport", "nature")
	case 'p':
		return "{" + r.clients[r.IntN(numClients)].name + "}"
	}
	if kind == 'k' || r.IntN(50) == 0 {
		kind = "slhezx"[r.IntN(6)]
	}
	return string(kind) + strconv.Itoa(r.IntN(3)) + r.hashTag()
}
