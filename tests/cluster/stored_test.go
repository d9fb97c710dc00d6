//go:build integration

package cluster

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/respclient"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// testdata/stored holds data directories written by older binaries, one per cluster version and log
// store, with the expected replies. To record a directory:
//
//	go test -tags integration ./tests/cluster -run TestStoredData -record 4 -by PROGRAM
var (
	record = flag.String("record", "", "record the data directories of this cluster version")
	by     = flag.String("by", "", "binary to record with")
)

// writes populate a recorded directory with each type in its compact and large encodings, a second
// database, users and settings. Part of the data ends up in a snapshot.
var writes = []string{
	"SET string value", "SET number 42", "SETRANGE long 20000 end", "HSET hash a 1 b 2", "RPUSH list a b c", "SADD ints 1 2 3", "SADD set a b c",
	"ZADD zset 1 a 2.5 b inf c", "XADD stream 1-1 field value", "XGROUP CREATE stream group 0", "PFADD hll a b c", "GEOADD geo 13.361389 38.115556 Palermo",
	"SETBIT bits 100000 1", "EXPIREAT string 4102444800", "HSET hash2 f v g w", "HPEXPIREAT hash2 4102444800000 FIELDS 1 f",
	"CONFIG SET hash-max-listpack-entries 100", "ACL SETUSER reader on >secret ~* +@read -@admin",
	"RAFT.SNAPSHOT",
	"APPEND string s", "RPUSH list d", "DEL number", "XREADGROUP GROUP group consumer STREAMS stream >", "MSET {a}1 1 {a}2 2",
}

// reads are the commands whose replies are compared.
var reads = []string{
	"DBSIZE", "GET string", "EXPIRETIME string", "STRLEN long", "HGETALL hash", "HGETALL hash2", "HPEXPIRETIME hash2 FIELDS 2 f g", "LRANGE list 0 -1", "SMEMBERS ints", "SMEMBERS set",
	"ZRANGE zset 0 -1 WITHSCORES", "XRANGE stream - +", "XPENDING stream group", "PFCOUNT hll", "GEOPOS geo Palermo", "BITCOUNT bits", "EXISTS number",
	"LLEN biglist", "LINDEX biglist 400", "HLEN bighash", "HGET bighash f299", "ZSCORE bigzset m299", "SCARD bigset", "MGET {a}1 {a}2",
	"CONFIG GET hash-max-listpack-entries", "ACL GETUSER reader",
}

// spanningGroups creates a stream with enough groups around its second entry that deleting it builds the holder index.
const spanningGroups = "EVAL for␣i=1,3␣do␣redis.call('XADD',KEYS[1],i,'f','v')end␣for␣i=1,20␣do␣" +
	"redis.call('XGROUP','CREATE',KEYS[1],'g'..i,'$')redis.call('XCLAIM',KEYS[1],'g'..i,'c',0,1,3,'FORCE')end␣return␣1"

// writesOf and readsOf hold additional commands, keyed by the first version that runs them.
var (
	writesOf = map[int][]string{5: {
		"CONFIG SET notify-keyspace-events Ex", "CONFIG SET maxmemory-policy volatile-ttl", "RPUSH queue a b",
		"FUNCTION LOAD #!lua␣name=kept⏎redis.register_function('double',function(_,args)return␣2*args[1]end)",
		"SCRIPT LOAD return␣{KEYS[1],ARGV[1]}",
		"EVAL redis.call('INCRBY',KEYS[1],7)return␣redis.call('RPUSH',KEYS[2],unpack(ARGV)) 2 scripted scripts a b",
	}, 6: {
		"RAFT.SESSION EX 604800", "RAFT.ONCE {session} 1 INCRBY once 5", "RAFT.ONCE {session} 3 RAFT.FENCE SET lock me NX", "RAFT.SNAPSHOT",
		"RAFT.ONCE {session} 1 INCRBY once 5", "RAFT.ONCE {session} 2 INCRBY once 7", "RAFT.ONCE {session} 2 INCRBY once 7",
		"RAFT.SESSION EX 604800", "RAFT.ONCE {session} 1 INCRBY once 100", "RAFT.ONCE {session} 1 INCRBY once 100",
	}, 7: { // the step is INCR imported
		"RAFT.IMPORT OPEN file me SHARED", "RAFT.IMPORT RUN file me 1 first \x00\x02\x04INCR\x08imported", "RAFT.SNAPSHOT",
		"RAFT.IMPORT RUN file me 1 first \x00\x02\x04INCR\x08imported", "RAFT.IMPORT RUN file me 2 second \x00\x02\x04INCR\x08imported",
		"RAFT.IMPORT OPEN old me REPLICA FORCE", "RAFT.IMPORT CLEAR old me 1 cleared 1 0 16383 scripted", "RAFT.IMPORT CLOSE old",
		"HSETEX newer PXAT 4102444800000 FIELDS 3 a 1 b 2 c 3", "HGETEX newer PERSIST FIELDS 1 b", "HGETDEL newer FIELDS 1 c",
	}, 8: {
		"CONFIG SET script-max-steps 300000000", "RAFT.SNAPSHOT", "CONFIG SET maxmemory 100mb", "CONFIG SET script-max-reply 100mb",
	}, 9: {
		"FUNCTION LOAD #!lua␣name=valkey⏎server.register_function('triple',function(_,args)return␣3*args[1]end)",
		"XADD jobs 1-1 f v", "XADD jobs 2-1 f v", "XCFGSET jobs IDMP-DURATION 500 IDMP-MAXSIZE 7", "XADD jobs IDMP producer first * f v",
		"XGROUP CREATE jobs workers 0", "XREADGROUP GROUP workers w COUNT 2 STREAMS jobs >", "XNACK jobs workers FAIL IDS 1 1-1",
		"CONFIG SET maxmemory 200mb", "RAFT.SNAPSHOT",
		"XADD jobs IDMP producer first * f v", "XACKDEL jobs workers DELREF IDS 1 2-1", "SET cas 1", "SET cas 2 IFEQ 1", "DELEX cas IFEQ 1",
		"EVAL return␣server.call('SET',KEYS[1],server.call('PUBLISH','nobody','m')) 1 receivers",
	}, 10: { // each of these values fills a block of compressed chunks
		"SETRANGE block1 250000 one", "SETRANGE block2 250000 two", "SETRANGE block3 250000 three", "RAFT.SNAPSHOT", "APPEND block2 s",
	}, 13: {
		`JSON.SET note:1 $ {"title":"first␣note","v":[0.9,0.1],"more":{"n":9007199254740993,"list":[null,true,"é"]}}`,
		`JSON.SET note:2 $ {"title":"second␣note","v":[0.1,0.9]}`, "HSET book:1 title Time␣Machines genre fiction year 1895 at 13.36,38.11",
		"FT.CREATE notes ON JSON PREFIX 1 note: SCHEMA $.title AS title TEXT $.v AS v VECTOR HNSW 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC COSINE",
		"FT.CREATE books PREFIX 1 book: FILTER @year<2000 STOPWORDS 1 the SCHEMA title TEXT genre TAG year NUMERIC SORTABLE at GEO",
		"FT.ALIASADD library books", "FT.SYNUPDATE books 1 machines engines",
		"BF.RESERVE bloom 0.001 2", "BF.MADD bloom a b c", "CF.RESERVE cuckoo 8", "CF.INSERT cuckoo ITEMS a a b", "CMS.INITBYDIM sketch 20 3", "CMS.INCRBY sketch a 5 b 2",
		"TOPK.RESERVE top 2", "TOPK.ADD top a a a b b c", "TDIGEST.CREATE digest", "TDIGEST.ADD digest 1 2 3 4",
		"ACL SETUSER documents on nopass ~note:* +@json +@search", "CONFIG SET audit-scripts yes",
	}, 14: {
		"FT.SUGADD phrases raft 2 PAYLOAD boat", "FT.SUGADD phrases Rafter 1", "FT.SUGADD phrases river 3",
		"CONFIG SET bf-error-rate 0.001 bf-initial-size 50 cf-bucket-size 4", "BF.ADD configured a", "CF.ADD buckets a",
		"JSON.SET large $ [9223372036854775808,1,2,3]", "JSON.NUMINCRBY large $[0] 1",
		"FT.CREATE sites PREFIX 1 site: LANGUAGE chinese SCHEMA owner TEXT PHONETIC dm:en about TEXT area GEOSHAPE FLAT",
		"HSET site:1 owner John about 我们去公园散步 area POINT(2␣3)",
		"CONFIG SET ts-compaction-policy avg:10m:1d;twa:20m:0:5m ts-duplicate-policy sum ts-ignore-max-val-diff 0.5",
		"TS.ADD {m}kwh 1 1.5 CHUNK_SIZE 48 LABELS site north", "TS.CREATE {m}raw ENCODING UNCOMPRESSED CHUNK_SIZE 48 RETENTION 100 LABELS site south",
		"TS.MADD {m}kwh 3 0.1 {m}kwh 12 0.7 {m}kwh 14 nan {m}kwh 27 3.3 {m}kwh 31 1e9 {m}kwh 38 0.3 {m}kwh 44 2.9 {m}kwh 46 7",
		"TS.MADD {m}raw 1 1 {m}raw 2 2 {m}raw 3 3 {m}raw 4 4 {m}raw 5 5",
		"FT.DICTADD terms raft paxos zab", "FT.CONFIG SET DEFAULT_SCORER TFIDF", "FT.CONFIG SET BM25STD_TANH_FACTOR 7",
		"FT.CREATE skipping PREFIX 1 site: SKIPINITIALSCAN SCHEMA owner TEXT", "FT.CREATE scraps PREFIX 1 scrap: SCHEMA t TEXT", "HSET scrap:1 t x",
		"SCRIPT LOAD #!lua␣flags=allow-key-locking⏎return␣1",
		spanningGroups + " 1 held", "XDELEX held DELREF IDS 1 2",
	}, 15: { // the retention is shorter than the rule's bucket, so the rule keeps a history
		"TS.CREATE {m}short RETENTION 3 CHUNK_SIZE 48 ENCODING UNCOMPRESSED DUPLICATE_POLICY LAST", "TS.CREATE {m}count",
		"TS.CREATERULE {m}short {m}count AGGREGATION count 100", "EVAL for␣i=1,20␣do␣redis.call('TS.ADD',KEYS[1],i,i)end␣return␣1 1 {m}short",
		"RPUSH {l}from a b c d e", "CONFIG SET stream-info-all-fields yes", "FT.CREATE berita PREFIX 1 berita: LANGUAGE indonesian SCHEMA t TEXT",
	}}
	// loggedAt15 is like loggedAt13.
	loggedAt15 = []string{
		"TS.ADD {m}short 19 0", "TS.ADD {m}short 100 1", "LMOVEM {l}from {l}to LEFT RIGHT COUNT 3 BULK", "HSET berita:1 t membaca",
		"EVAL return␣redis.call('SET',KEYS[1],redis.call('PUBLISH',ARGV[1],'m')) 1 counted news",
	}
	// loggedAt14 is like loggedAt13.
	loggedAt14 = []string{
		"FT.SUGADD phrases raft 1 INCR", "FT.SUGDEL phrases river", "JSON.DEL large $[?(@␣in␣[1,3])]", "JSON.NUMINCRBY large $[0] 1",
		"FT.ALTER sites SCHEMA ADD region GEOSHAPE", "BF.ADD later a",
		"TS.ADD {m}kwh 3 2", "TS.INCRBY {m}kwh 1 TIMESTAMP 52", "TS.DEL {m}raw 2 3", "CONFIG SET ts-compaction-policy max:1s:0", "TS.ADD {m}new 1 1",
		"FT.DICTADD terms viewstamped", "FT.DICTDEL terms zab", "HSET site:2 owner Mary area POINT(20␣30)", "FT._ALTERIFNX skipping SKIPINITIALSCAN SCHEMA ADD about TEXT",
		"FT.DROPINDEX scraps DD", "EVAL #!lua␣flags=allow-key-locking⏎return␣redis.call('INCR',KEYS[1]) 1 locked",
		"XACK held g1 1", spanningGroups + " 1 held2", "XDELEX held2 DELREF IDS 1 2", "CONFIG SET cross-slot split",
	}
	// loggedAt13 follow the last snapshot, so the log has them.
	loggedAt13 = []string{
		"JSON.ARRAPPEND note:1 $.more.list 1.5", `JSON.MERGE note:2 $ {"title":"changed␣note"}`, "HSET book:2 title Engines genre science year 1949 author Babbage",
		"FT.ALTER books SCHEMA ADD author TAG", "FT.CREATE dropped PREFIX 1 none: SCHEMA t TEXT", "FT.DROPINDEX dropped",
		"BF.ADD bloom d", "CF.DEL cuckoo a", "CMS.INCRBY sketch a 1", "TOPK.INCRBY top c 9", "TDIGEST.ADD digest 5",
		"COPY note:1 note:1 DB 20",
	}
	readsOf = map[int][]string{5: {
		"CONFIG GET notify-keyspace-events", "CONFIG GET maxmemory-policy", "LRANGE queue 0 -1", "LRANGE served 0 -1",
		"FUNCTION LIST WITHCODE", "FCALL double 0 21", "EVALSHA bfbf458525d6a0b19200bfd6db3af481156b367b 1 k a", "GET scripted", "LRANGE scripts 0 -1",
	}, 6: {
		// Sessions expire, so none is queried. The sum is correct only if sessions deduplicate the
		// retries in the log.
		"GET once", "GET lock",
	}, 7: {
		"GET imported", "RAFT.IMPORT LIST", "HGETALL newer", "HPEXPIRETIME newer FIELDS 3 a b c",
	}, 8: {
		"CONFIG GET script-max-steps", "CONFIG GET script-max-reply", "GET deferred",
	}, 9: {
		"FCALL triple 0 14", "XLEN jobs", "XPENDING jobs workers", "CONFIG GET maxmemory", "GET cas", "GET receivers",
	}, 10: {
		"GETRANGE block1 249999 -1", "GETRANGE block2 249999 -1", "GETRANGE block3 249999 -1", "BITCOUNT block3",
	}, 11: {
		"EXISTS copy",
	}, 13: {
		"CONFIG GET transaction-max-steps", "EXISTS {bits}undone", "CONFIG GET audit-scripts", "ACL GETUSER documents",
		"JSON.GET note:1", "JSON.GET note:2", "FT._LIST", "FT.SYNDUMP books", "FT.SEARCH library engines SORTBY year NOCONTENT",
		"FT.SEARCH books @author:{babbage} NOCONTENT", "FT.SEARCH books '@at:[13 38 100 km]' NOCONTENT", "FT.SEARCH notes changed NOCONTENT",
		`FT.SEARCH notes '*=>[KNN 1 @v $q]' NOCONTENT DIALECT 2 PARAMS 2 q "\x00\x00\x80\x3f\x00\x00\x00\x00"`,
		"BF.MEXISTS bloom a c d e", "BF.INFO bloom FILTERS", "CF.COUNT cuckoo a", "CMS.QUERY sketch a b", "TOPK.LIST top WITHCOUNT", "TDIGEST.QUANTILE digest 0 0.5 1",
		"SELECT 20", "JSON.GET note:1 $.more.n",
	}, 14: {
		"SELECT 0", "FT.SUGGET phrases r WITHSCORES WITHPAYLOADS", "JSON.GET large",
		"CONFIG GET bf-error-rate", "BF.INFO configured CAPACITY", "BF.INFO later CAPACITY", "CF.COUNT buckets a",
		"CONFIG GET ts-compaction-policy", "CONFIG GET ts-ignore-max-val-diff", "TS.MRANGE - + LATEST WITHLABELS FILTER site=(north,south)",
		"TS.GET {m}new_MAX_1000 LATEST",
		"FT.SEARCH sites 'jon 公园' NOCONTENT",
		"FT.SEARCH sites '@area:[WITHIN $p]' NOCONTENT DIALECT 2 PARAMS 2 p 'POLYGON((0 0, 0 9, 9 9, 9 0, 0 0))'",
		"FT.DICTDUMP terms", "CONFIG GET search-default-scorer", "CONFIG GET search-bm25std-tanh-factor", "FT.SEARCH skipping * NOCONTENT",
		"EXISTS scrap:1", "EVALSHA e7d3065bbe862e0ef8706b37e94e4260d9d3bbc3 0", "GET locked", "CONFIG GET cross-slot",
		"MEMORY USAGE held", "MEMORY USAGE held2", "XPENDING held g1", // the sizes include the holder index
	}, 15: {
		"GET chained:before", "GET chained:after", "LRANGE chained 0 -1",
		"TS.RANGE {m}count - +", "LRANGE {l}to 0 -1", "CONFIG GET stream-info-all-fields", "FT.SEARCH berita baca NOCONTENT",
		"GET counted", "HGETALL prepared", "TS.RANGE arrivals - +",
	}}
)

// upTo appends the commands of all versions up to version.
func upTo(version int, lines []string, of map[int][]string) []string {
	lines = slices.Clone(lines)
	for v := range version + 1 {
		lines = append(lines, of[v]...)
	}
	return lines
}

// TestStoredData opens and reads data written by older binaries, and repeats the reads after a
// restart, once the current binary has rewritten the data.
func TestStoredData(t *testing.T) {
	t.Parallel()
	if *record != "" {
		for _, kind := range []string{"segments", "bolt"} {
			recordStored(t, kind)
		}
		return
	}
	// The short tier has the versions of the releases, and the newest.
	var answers []string
	for _, version := range tier.Size([]any{3, 7, 12, 13, 14, proc.PreviousVersion, feature.Newest}, []any{"*"}) {
		files, err := filepath.Glob(fmt.Sprintf("testdata/stored/%v-*.txt", version))
		if err != nil || len(files) == 0 {
			t.Fatalf("no data directories of version %v: %v", version, err)
		}
		answers = append(answers, files...)
	}
	for _, file := range answers {
		name := strings.TrimSuffix(filepath.Base(file), ".txt")
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			number, kind, _ := strings.Cut(name, "-")
			version, err := strconv.Atoi(number)
			proc.Must(t, err)
			n := proc.NewNode(t, "node1", "--log-store", kind)
			unpack(t, strings.TrimSuffix(file, ".txt")+".tar.gz", n.Dir)
			want, err := os.ReadFile(file)
			proc.Must(t, err)
			starts := []string{"as it was stored", "after a restart"}
			if kind == "bolt" && version < proc.PreviousVersion { // the rewritten snapshot does not depend on the log store
				starts = starts[:1]
			}
			for _, when := range starts {
				n.Start().WaitReady(proc.Timeout)
				if got := transcript(t, n, upTo(version, reads, readsOf)); got != asToday.Replace(string(want)) {
					t.Errorf("%s:\n%s\nwant\n%s", when, got, want)
				}
				n.MustDo("RAFT.SNAPSHOT")
				n.Term()
			}
		})
	}
}

// asToday updates old replies with the sanitize-payload flag, which ACL GETUSER now shows, as Redis
// does, for every user whose payloads are checked.
var asToday = strings.NewReplacer("1) \"on\"\n 3)", "1) \"on\"\n    2) \"sanitize-payload\"\n 3)")

// recordStored records a data directory and its node's replies.
func recordStored(t *testing.T, kind string) {
	version, err := strconv.Atoi(*record)
	proc.Must(t, err)
	flags := []string{"--log-store", kind}
	if version >= 13 {
		flags = append(flags, "--databases", "32")
	}
	n := proc.NewNode(t, "node1", flags...)
	n.Binary, n.Env = *by, append(n.Env, "GOMEMLIMIT=140MiB")
	n.Start().WaitReady(proc.Timeout)
	session := "" // most recently opened
	do := func(line string) {
		if reply := n.MustDo(words(strings.ReplaceAll(line, "{session}", session))...); strings.HasPrefix(line, "RAFT.SESSION") {
			session = reply.(string)
		}
	}
	for i := range 300 {
		do(fmt.Sprintf("RPUSH biglist %d", i))
		do(fmt.Sprintf("HSET bighash f%d %d", i, i))
		do(fmt.Sprintf("ZADD bigzset %d m%d", i, i))
		do(fmt.Sprintf("SADD bigset m%d", i))
	}
	do("RPUSH biglist " + strings.Repeat("x", 10000) + " " + strings.Repeat("x ", 200) + "end")
	served := make(chan error, 1)
	if version >= 5 { // block a client, so that the log records serving it
		go func() { served <- n.Client().BLMove(ctx, "queue", "served", "left", "left", 0).Err() }()
		proc.Eventually(t, proc.Timeout, "a client to wait", func() error {
			if info := n.Client().Info(ctx, "clients").Val(); !strings.Contains(info, "blocked_clients:1") {
				return errors.New(info)
			}
			return nil
		})
	} else {
		served <- nil
	}
	for _, line := range upTo(version, writes, writesOf) {
		do(line)
	}
	proc.Must(t, <-served)
	if version >= 8 { // the script uses up its entry's budget, so the log has the INCR twice
		pipe := n.Client().Pipeline()
		pipe.Eval(ctx, "for i = 1, 11e6 do end return 1", nil)
		pipe.Incr(ctx, "deferred")
		_, err := pipe.Exec(ctx)
		proc.Must(t, err)
	}
	if version >= 11 { // the copy exceeds its entry's capacity, also when a larger machine replays it
		do("SETRANGE source 68000000 x")
		if _, err := n.Do("EVAL", "redis.call('COPY', 'source', 'copy')", 0); !strings.Contains(fmt.Sprint(err), "memory_capacity") {
			t.Fatalf("the copy: got error %v", err)
		}
		do("DEL source")
	}
	if version >= 12 { // the snapshot has two groups, and the log has moves in both directions
		do("RAFT.IMPORT CLOSE file")
		s := proc.ShardedOf(t, proc.ClusterOf(t, n))
		s.Add("g2", 1)
		s.WaitBalanced()
		do("RAFT.SNAPSHOT")
		s.Move(0, resp.Slots-1, "g2")
		do("RAFT.GROUP REMOVE g2")
		s.WaitBalanced()
	}
	if version >= 15 {
		logVersion15(t, n)
	}
	if version >= 14 {
		for _, line := range loggedAt14 {
			do(line)
		}
	}
	if version >= 13 { // the log has a transaction that is rolled back
		for _, line := range loggedAt13 {
			do(line)
		}
		do("CONFIG SET transaction-max-steps 1000")
		do("SETBIT {bits}large 10000000 1")
		pipe := n.Client().TxPipeline()
		for range 3 {
			pipe.BitOpNot(ctx, "{bits}undone", "{bits}large")
		}
		if _, err := pipe.Exec(ctx); !strings.Contains(fmt.Sprint(err), "transaction-max-steps") {
			t.Fatalf("the transaction: got error %v", err)
		}
		do("DEL {bits}large")
	}
	answers := transcript(t, n, upTo(version, reads, readsOf))
	n.Term()
	keepRecording(t, *record+"-"+kind, n.Dir, answers)
}

// logVersion15 writes the kinds of log entries that version 15 adds.
func logVersion15(t *testing.T, n *proc.Node) {
	pipe := n.Client().Pipeline() // a chain that stops, so the log has the last INCR twice
	pipe.RPush(ctx, "chained", "a", "b")
	pipe.Do(ctx, "BLPOP", "chained", 0)
	pipe.Incr(ctx, "chained:before")
	pipe.Do(ctx, "BLPOP", "chained:empty", 0.01)
	last := pipe.Incr(ctx, "chained:after")
	_, _ = pipe.Exec(ctx) // the timeout counts as an error
	if got := last.Val(); got != 1 {
		t.Fatalf("the chain: got %d, want 1", got)
	}
	pipe.Do(ctx, "HIMPORT", "PREPARE", "fields", "a", "b")
	pipe.Do(ctx, "HIMPORT", "SET", "prepared", "fields", 1, 2)
	pipe.Do(ctx, "TS.ADD", "arrivals", "*", 1)
	pipe.Do(ctx, "TS.INCRBY", "arrivals", 1)
	_, err := pipe.Exec(ctx)
	proc.Must(t, err)
	for range 2 { // the receivers of the script in loggedAt15
		subscriber := n.Client().Subscribe(ctx, "news")
		defer subscriber.Close()
		_, err := subscriber.Receive(ctx)
		proc.Must(t, err)
	}
	for _, line := range loggedAt15 {
		n.MustDo(words(line)...)
	}
}

// keepRecording stores a stopped node's data directory and its replies. It omits the files that a start replaces.
func keepRecording(t *testing.T, name, dir, answers string) {
	base := filepath.Join("testdata", "stored", name)
	proc.Must(t, os.MkdirAll(filepath.Dir(base), 0o755))
	proc.Must(t, os.WriteFile(base+".txt", []byte(answers), 0o644))
	out, err := exec.Command("tar", "czf", base+".tar.gz", "--sparse", "--owner=0", "--group=0", "--exclude=ballast", "--exclude=./cold", "--hard-dereference", "-C", dir, ".").CombinedOutput()
	if err != nil {
		t.Fatalf("tar: %v: %s", err, out)
	}
}

// unpack extracts a gzipped tar archive of directories and regular files.
func unpack(t *testing.T, archive, dir string) {
	t.Helper()
	unzipped, err := gzip.NewReader(bytes.NewReader(readFile(t, archive)))
	proc.Must(t, err)
	for files := tar.NewReader(unzipped); ; {
		header, err := files.Next()
		if err == io.EOF {
			return
		}
		proc.Must(t, err)
		path := filepath.Join(dir, header.Name)
		if header.Typeflag == tar.TypeDir {
			proc.Must(t, os.MkdirAll(path, 0o700))
			continue
		}
		data := make([]byte, header.Size)
		_, err = io.ReadFull(files, data)
		proc.Must(t, err)
		// Log files are preallocated. Their trailing zeros become a hole, which saves writing them.
		proc.Must(t, os.WriteFile(path, bytes.TrimRight(data, "\x00"), 0o600))
		proc.Must(t, os.Truncate(path, header.Size))
	}
}

// transcript has the node's replies to the lines, as redis-cli shows them.
func transcript(t *testing.T, n *proc.Node, lines []string) string {
	t.Helper()
	conn := respclient.Open(t, n.RESP, proc.Timeout)
	defer conn.Close()
	var b strings.Builder
	for _, line := range lines {
		reply, err := conn.Do(line + "\r\n")
		if err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		fmt.Fprintf(&b, "> %s\n%s\n", line, resp.FormatCLI(reply))
	}
	return b.String()
}

func runCLI(t *testing.T, cli string, args ...string) {
	t.Helper()
	if out, err := exec.Command(cli, args...).CombinedOutput(); err != nil || strings.Contains(string(out), "error") {
		t.Fatalf("%s %v: %v\n%s", cli, args, err, out)
	}
}
