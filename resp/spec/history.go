package spec

import "strings"

// Change describes how a Redis version changed a command.
type Change struct{ Version, Text string }

// History returns the command's change history for COMMAND DOCS.
func (c *Command) History() (all []Change) {
	text := history[c.FullName()]
	for part := range strings.SplitSeq(text, " | ") {
		if version, change, ok := strings.Cut(part, " "); ok {
			all = append(all, Change{version, change})
		}
	}
	return all
}

const (
	historyMultipleValues  = "2.4.0 Takes several values."
	historyFloatTimeout    = "6.0.0 The timeout may have a fraction."
	historyExpireOptions   = "7.0.0 NX, XX, GT and LT."
	historyFlushModes      = "4.0.0 ASYNC. | 6.2.0 SYNC."
	historyPopCount        = "6.2.0 The count."
	historyWithScore       = "7.2.0 WITHSCORE."
	historyExclusiveRanges = "6.2.0 Ranges without their ends."
	historyGeoRadius       = "6.2.0 ANY, with COUNT. | 7.0.0 Units in upper case."
	historyGeoUnits        = "7.0.0 Units in upper case."
	historyMissingKeyTTL   = "2.8.0 Returns -2 for a key that does not exist."
	historyAggregateCount  = "8.8.0 AGGREGATE COUNT."
	historyReadCaps        = "8.10.0 MAXCOUNT and MAXSIZE."
	historyBitUnits        = "7.0.0 BYTE and BIT."
)

// history maps each lower-case command name to its changes, written as "version text" and separated
// by " | ". The versions come from Redis's command table.
var history = map[string]string{
	"acl|getuser":          "6.2.0 Shows channels. | 7.0.0 Shows selectors, and keys and channels as rules.",
	"acl|log":              "7.2.0 Shows each entry's id, and when it was made and last changed.",
	"acl|setuser":          "6.2.0 Rules for channels. | 7.0.0 Selectors, and rights for reading or writing keys.",
	"auth":                 "6.0.0 A user's name before the password.",
	"bgsave":               "3.2.2 SCHEDULE.",
	"bitcount":             historyBitUnits,
	"bitpos":               historyBitUnits,
	"blpop":                historyFloatTimeout,
	"brpop":                historyFloatTimeout,
	"brpoplpush":           historyFloatTimeout,
	"bzpopmax":             historyFloatTimeout,
	"bzpopmin":             historyFloatTimeout,
	"client|kill":          "2.8.12 Filters with names. | 2.8.12 ID. | 3.2.0 TYPE master. | 5.0.0 TYPE replica, which was slave. | 6.2.0 LADDR.",
	"client|list":          "2.8.12 Shows id. | 5.0.0 TYPE. | 6.0.0 Shows user. | 6.2.0 Shows argv-mem, tot-mem, laddr and redir; takes ID. | 7.0.0 Shows resp, multi-mem, rbs and rbp. | 7.0.3 Shows ssub.",
	"client|pause":         "6.2.0 WRITE and ALL.",
	"cluster|meet":         "4.0.0 The port of the bus.",
	"cluster|slots":        "4.0.0 Returns the nodes' ids. | 7.0.0 Returns more about their addresses.",
	"command|info":         "7.0.0 Describes all commands if none is named.",
	"config|get":           "7.0.0 Takes several patterns.",
	"config|set":           "7.0.0 Takes several settings.",
	"exists":               "3.0.3 Takes several keys.",
	"expire":               historyExpireOptions,
	"expireat":             historyExpireOptions,
	"flushall":             historyFlushModes,
	"flushdb":              historyFlushModes,
	"geoadd":               "6.2.0 CH, NX and XX.",
	"georadius":            historyGeoRadius,
	"georadius_ro":         historyGeoRadius,
	"georadiusbymember":    historyGeoRadius,
	"georadiusbymember_ro": historyGeoRadius,
	"geosearch":            historyGeoUnits,
	"geosearchstore":       historyGeoUnits,
	"hdel":                 historyMultipleValues,
	"hello":                "6.2.0 Needs no version, and then only describes the connection.",
	"hset":                 "4.0.0 Takes several fields.",
	"info":                 "7.0.0 Takes several sections.",
	"lpop":                 historyPopCount,
	"lpush":                historyMultipleValues,
	"lpushx":               "4.0.0 Takes several values.",
	"migrate":              "3.0.0 COPY and REPLACE. | 3.0.6 KEYS. | 4.0.7 AUTH. | 6.0.0 AUTH2.",
	"pexpire":              historyExpireOptions,
	"pexpireat":            historyExpireOptions,
	"pttl":                 historyMissingKeyTTL,
	"renamenx":             "3.2.0 The two names may be the same.",
	"restore":              "3.0.0 REPLACE. | 5.0.0 ABSTTL. | 5.0.0 IDLETIME and FREQ.",
	"restore-asking":       "3.0.0 REPLACE. | 5.0.0 ABSTTL. | 5.0.0 IDLETIME and FREQ.",
	"rpop":                 historyPopCount,
	"rpush":                historyMultipleValues,
	"rpushx":               "4.0.0 Takes several values.",
	"sadd":                 historyMultipleValues,
	"scan":                 "6.0.0 TYPE.",
	"script|flush":         "6.2.0 ASYNC and SYNC.",
	"set":                  "2.6.12 EX, PX, NX and XX. | 6.0.0 KEEPTTL. | 6.2.0 GET, EXAT and PXAT. | 7.0.0 NX together with GET. | 8.4.0 IFEQ, IFNE, IFDEQ and IFDNE.",
	"shutdown":             "7.0.0 NOW, FORCE and ABORT.",
	"slowlog|get":          "4.0.0 Returns the client's address and name.",
	"spop":                 "3.2.0 The count.",
	"srandmember":          "2.6.0 The count.",
	"srem":                 historyMultipleValues,
	"ttl":                  historyMissingKeyTTL,
	"xadd":                 "6.2.0 NOMKSTREAM, MINID and LIMIT. | 7.0.0 IDs of which only the time is given. | 8.2.0 KEEPREF, DELREF and ACKED.",
	"xautoclaim":           "7.0.0 Returns the entries that are no longer in the stream.",
	"xgroup|create":        "7.0.0 ENTRIESREAD.",
	"xgroup|setid":         "7.0.0 ENTRIESREAD.",
	"xinfo|consumers":      "7.2.0 Shows inactive; idle also counts attempts.",
	"xinfo|groups":         "7.0.0 Shows entries-read and lag.",
	"xinfo|stream":         "6.0.0 FULL. | 7.0.0 Shows max-deleted-entry-id, entries-added, recorded-first-entry-id, entries-read and lag. | 7.2.0 Shows active-time; seen-time also counts attempts. | 8.6.0 Shows the idempotency state, if any. | 8.8.0 Shows nacked-count, once XNACK or CLAIM has been used.",
	"xpending":             "6.2.0 IDLE, and ranges without their ends.",
	"xrange":               historyExclusiveRanges,
	"xread":                historyReadCaps,
	"xreadgroup":           "8.4.0 CLAIM. | " + historyReadCaps,
	"xrevrange":            historyExclusiveRanges,
	"xsetid":               "7.0.0 ENTRIESADDED and MAXDELETEDID.",
	"xtrim":                "6.2.0 MINID and LIMIT. | 8.2.0 KEEPREF, DELREF and ACKED.",
	"zadd":                 "2.4.0 Takes several members. | 3.0.2 XX, NX, CH and INCR. | 6.2.0 GT and LT.",
	"zinter":               historyAggregateCount,
	"zinterstore":          historyAggregateCount,
	"zrange":               "6.2.0 REV, BYSCORE, BYLEX and LIMIT.",
	"zrangebyscore":        "2.0.0 WITHSCORES.",
	"zrank":                historyWithScore,
	"zrem":                 "2.4.0 Takes several members.",
	"zrevrangebyscore":     "2.1.6 The limits can be left out of the range.",
	"zrevrank":             historyWithScore,
	"zunion":               historyAggregateCount,
	"zunionstore":          historyAggregateCount,
}
