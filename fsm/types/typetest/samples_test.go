package typetest

// sample tells the suite how to make and change a value. In a command, KEY is the key, I the number of a member
// and N a random number below 100. Semicolons separate commands.
type sample struct {
	// add adds member I, and creates the key if it is absent. Members differ from each other.
	add string
	// edits change a value that has at least one member. They must not remove more than a few members.
	edits []string
	// drain removes member I, given that those before it are gone. It is empty for strings.
	drain string
}

var samples = map[string]sample{
	"string": {
		add:   "APPEND KEY member-I",
		edits: []string{"SETRANGE KEY N edit-N", "SETBIT KEY N 1", "APPEND KEY N"},
	},
	"hash": {
		add:   "HSET KEY field-I value-I",
		edits: []string{"HSET KEY field-N N", "HDEL KEY field-1N", "HINCRBY KEY count N", "HSETEX KEY EX 1000N FIELDS 1 timed-N v"},
		drain: "HDEL KEY field-I",
	},
	"list": {
		add:   "RPUSH KEY element-I",
		edits: []string{"LPUSH KEY N", "LSET KEY 0 N", "RPUSH KEY N N; RPOP KEY", "LREM KEY 1 element-1N"},
		drain: "LPOP KEY",
	},
	"set": {
		add:   "SADD KEY member-I",
		edits: []string{"SADD KEY N", "SREM KEY member-1N", "SADD KEY a-N b-N c-N; SPOP KEY"},
		drain: "SREM KEY member-I",
	},
	"zset": {
		add:   "ZADD KEY I.5 member-I",
		edits: []string{"ZADD KEY -1N new-N", "ZINCRBY KEY 0.N member-N", "ZREM KEY member-1N"},
		drain: "ZPOPMIN KEY",
	},
	"MBbloom--": {
		add:   "BF.INSERT KEY CAPACITY 10 ERROR 1e-30 ITEMS item-I",
		edits: []string{"BF.ADD KEY new-N-N", "BF.MADD KEY a-N b-N c-N"},
		drain: "DEL KEY; BF.ADD KEY item-I", // a filter never shrinks
	},
	"MBbloomCF": {
		add:   "CF.RESERVE KEY 8 BUCKETSIZE 3 EXPANSION 8; CF.ADD KEY item-I",
		edits: []string{"CF.ADD KEY new-N", "CF.DEL KEY item-1N", "CF.INSERTNX KEY ITEMS a-N b-N c-N", "CF.COMPACT KEY"},
		drain: "CF.DEL KEY item-I",
	},
	"CMSk-TYPE": {
		add:   "CMS.INITBYDIM KEY 2000 5; CMS.INCRBY KEY item-I I",
		edits: []string{"CMS.INCRBY KEY item-N 1N new-N 1", "CMS.MERGE KEY 2 KEY KEY WEIGHTS 3 -2"},
		drain: "CMS.MERGE KEY 1 KEY WEIGHTS 0",
	},
	"TopK-TYPE": {
		add:   "TOPK.RESERVE KEY 30 21 3 0.9; TOPK.ADD KEY item-I",
		edits: []string{"TOPK.ADD KEY item-N new-N", "TOPK.INCRBY KEY a-longer-item-N 1N"},
		drain: "TOPK.ADD KEY item-I",
	},
	"TDIS-TYPE": {
		add:   "TDIGEST.CREATE KEY COMPRESSION 20; TDIGEST.ADD KEY I.5",
		edits: []string{"TDIGEST.ADD KEY N -1N 0.N", "TDIGEST.ADD KEY N.N"},
		drain: "TDIGEST.RESET KEY",
	},
	"ReJSON-RL": {
		add: `JSON.SET KEY $ {"list":[],"map":{},"text":""} NX; JSON.ARRAPPEND KEY $.list I.5; JSON.SET KEY $.map.field-I [I]`,
		edits: []string{
			"JSON.SET KEY $.map.field-N [N]", "JSON.DEL KEY $.map.field-1N", `JSON.STRAPPEND KEY $.text "N"`,
			"JSON.ARRINSERT KEY $.list 0 N; JSON.NUMINCRBY KEY $.list[-1] 1", `JSON.MERGE KEY $ {"new-N":{"a":N}}`,
		},
		drain: "JSON.ARRPOP KEY $.list; JSON.CLEAR KEY",
	},
	"trietype0": {
		add:   "FT.SUGADD KEY phrase-I I.5",
		edits: []string{"FT.SUGADD KEY new-N 1N PAYLOAD about-N", "FT.SUGADD KEY phrase-N 2 INCR", "FT.SUGDEL KEY phrase-1N"},
		drain: "FT.SUGDEL KEY phrase-I",
	},
	"TSDB-TYPE": {
		add: "TS.ADD KEY I I.37 CHUNK_SIZE 256 DUPLICATE_POLICY SUM LABELS kind sample number I",
		edits: []string{
			"TS.ADD KEY 1N 0.N", "TS.INCRBY KEY 1N", "TS.MADD KEY 2N N KEY 5N N", "TS.DEL KEY 3N 5N", "TS.ALTER KEY LABELS kind sample number N",
		},
		drain: "TS.DEL KEY - I",
	},
	"stream": {
		add: "XADD KEY 1-I field value-I",
		edits: []string{
			"XADD KEY 2-* other N", "XDEL KEY 1-1N", "XADD KEY IDMP producer N * field N",
			"XGROUP CREATE KEY group 0; XREADGROUP GROUP group consumer-N COUNT 2 STREAMS KEY >; XACK KEY group 1-N",
		},
		drain: "XDEL KEY 1-I",
	},
}
