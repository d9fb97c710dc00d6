package live

// In these command lines K is a key and V a value. NEW is an id for a stream, higher than all
// before it, and OLD an earlier one. {x} is the id of any client but the first.

// theme holds, for one key type, the commands that add data, remove or read it, and block on it.
type theme struct {
	keys              []string
	fill, take, await []string
}

var themes = []theme{
	{
		keys: []string{"l", "m", "n"},
		fill: []string{
			"RPUSH K V", "LPUSH K V", "RPUSH K V V V", "LPUSH K V V", "RPUSHX K V", "LINSERT K BEFORE V V",
			"LMOVE K K LEFT RIGHT", "RPOPLPUSH K K", "SORT K ALPHA STORE K",
		},
		take: []string{"LPOP K", "RPOP K 2", "LTRIM K 1 -1", "LREM K 0 V", "LMPOP 2 K K LEFT", "LRANGE K 0 -1", "LSET K 0 V"},
		await: []string{
			"BLPOP K 0", "BLPOP K K 0", "BRPOP K K K 0", "BLMOVE K K LEFT RIGHT 0", "BLMOVE K K RIGHT LEFT 0",
			"BRPOPLPUSH K K 0", "BLMPOP 0 1 K LEFT", "BLMPOP 0 2 K K RIGHT COUNT 2",
		},
	}, {
		keys: []string{"y", "z"},
		fill: []string{
			"ZADD K 1 V", "ZADD K 1 V 2 V 3 V", "ZINCRBY K 1 V", "ZUNIONSTORE K 2 K K", "ZRANGESTORE K K 0 1", "ZDIFFSTORE K 2 K K",
		},
		take:  []string{"ZPOPMIN K", "ZPOPMAX K 2", "ZREM K V", "ZMPOP 2 K K MAX", "ZRANGE K 0 -1 WITHSCORES"},
		await: []string{"BZPOPMIN K 0", "BZPOPMIN K K 0", "BZPOPMAX K K K 0", "BZMPOP 0 1 K MIN", "BZMPOP 0 2 K K MAX COUNT 2"},
	}, {
		keys: []string{"s", "t"},
		fill: []string{
			"XADD K NEW f V", "XADD K NEW f V", "XADD K MAXLEN 1 NEW f V", "XGROUP CREATE K g $ MKSTREAM", "XGROUP CREATE K g 0", "XGROUP SETID K g 0",
		},
		take: []string{
			"XDEL K OLD", "XTRIM K MAXLEN 0", "XLEN K", "XGROUP DESTROY K g", "XACK K g OLD", "XGROUP DELCONSUMER K g ann", "XRANGE K - +",
			"XREADGROUP GROUP g ann STREAMS K >",
		},
		await: []string{
			"XREAD BLOCK 0 STREAMS K $", "XREAD BLOCK 0 STREAMS K K $ $", "XREAD COUNT 1 BLOCK 0 STREAMS K OLD",
			"XREADGROUP GROUP g ann BLOCK 0 STREAMS K >", "XREADGROUP GROUP g bob BLOCK 0 COUNT 1 STREAMS K >",
			"XREADGROUP GROUP g bob BLOCK 0 NOACK STREAMS K K > >",
		},
	},
}

// general are the commands for all types.
var general = []string{
	"DEL K", "DEL K K", "SET K V", "RENAME K K", "RENAMENX K K", "COPY K K", "COPY K K REPLACE", "MOVE K 1", "TYPE K", "EXISTS K K",
	"SELECT 0", "SELECT 0", "SELECT 1", "SWAPDB 0 1", "FLUSHDB",
}

// others are the commands that act on other clients.
var others = []string{"CLIENT UNBLOCK {x}", "CLIENT UNBLOCK {x}", "CLIENT UNBLOCK {x} ERROR", "CLIENT KILL ID {x}"}

// published are the Pub/Sub commands that need no subscription.
var published = []string{
	"PUBLISH news V", "PUBLISH news V", "PUBLISH sport V", "PUBLISH none V", "SPUBLISH news V", "PUBSUB NUMSUB news sport", "PUBSUB NUMPAT",
}
