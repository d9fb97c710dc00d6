//go:build integration

package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/tests/support/ports"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// serverTargets has no Redis 6.2, which loads none of our files.
var serverTargets = map[*realredis.Reference]rdb.Target{
	realredis.Former: rdb.Redis70, realredis.Redis72: rdb.Redis72, realredis.Followed: rdb.Valkey8,
	realredis.Redis74: rdb.Redis74, realredis.Redis8: rdb.Redis8, realredis.Valkey9: rdb.Valkey9,
}

// Each real server's data is imported by file and by DUMP, exported for that server, and imported
// again.
func TestRDBRoundTrips(t *testing.T) {
	for i, ref := range realredis.All {
		t.Run(ref.Name, func(t *testing.T) {
			// The policies add a code to each key, and the depth keeps nodes of lists compressed.
			server := serverStore(t, ref, "--maxmemory-policy", []string{"allkeys-lru", "allkeys-lfu"}[i%2], "--list-compress-depth", "1")
			target, modern := serverTargets[ref]
			server.generate(0)
			if modern {
				server.do("FUNCTION", "LOAD", fileLibrary)
				server.do("DEBUG", "QUICKLIST-PACKED-THRESHOLD", 1000)
			}
			server.generate(15)
			want, digest := server.content(modern), server.do("DEBUG", "DIGEST")[0]

			ours := machineStore(t)
			if notes := ours.load(server.save()); notes != nil {
				t.Errorf("not kept: %q", notes)
			}
			sameContent(t, "from its file", ours.content(modern), want)
			byDump := machineStore(t)
			for _, key := range server.do("KEYS", "*") {
				byDump.do("RESTORE", key, 0, server.do("DUMP", key)[0])
				if !slices.Equal(byDump.value(key), server.value(key)) {
					t.Errorf("%q is not the same after DUMP and RESTORE", key)
				}
			}
			if !modern {
				return
			}
			byDump.do("FUNCTION", "RESTORE", server.do("FUNCTION", "DUMP")[0])
			streams := server.do("XINFO", "STREAM", "stream5x30", "FULL")

			file, _, err := ours.export(rdbfile.Options{For: rdbfile.Target{Target: target}})
			realredis.Must(t, err)
			server.reload(file)
			sameContent(t, "from our file", server.content(true), want)
			if got := server.do("DEBUG", "DIGEST")[0]; got != digest {
				t.Errorf("the digest was %s, and is %s", digest, got)
			}
			if got := server.do("XINFO", "STREAM", "stream5x30", "FULL"); !slices.Equal(got, streams) { // with active-time and lag
				t.Errorf("a stream was\n%q, and is\n%q", streams, got)
			}
			again := machineStore(t)
			again.load(server.save())
			sameContent(t, "back again", again.content(true), want)
			for _, s := range []*store{ours, byDump, server, again} {
				if got := s.do("FCALL", "answer", 0)[0]; got != "42" {
					t.Errorf("the function returns %s", got)
				}
			}
		})
	}
}

// The files of cluster nodes include slot sizes.
func TestRDBOfClusterNodes(t *testing.T) {
	for _, ref := range []*realredis.Reference{realredis.Redis74, realredis.Redis8, realredis.Followed, realredis.Valkey9} {
		t.Run(ref.Name, func(t *testing.T) {
			t.Parallel() // each node waits two seconds before accepting writes
			host, bus, _ := strings.Cut(ports.Free(t), ":")
			server := serverStore(t, ref, "--cluster-enabled", "yes", "--bind", host, "--cluster-port", bus)
			server.do("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
			retry := time.NewTicker(20 * time.Millisecond)
			defer retry.Stop()
			for end := time.Now().Add(time.Minute); server.try("SET", "a", 1)[0] == '-' && time.Now().Before(end); {
				<-retry.C
			}
			server.do("RPUSH", "b", "x", "y")
			ours := machineStore(t)
			notes := ours.load(server.save())
			if got := slices.Concat(notes, ours.value("a"), ours.value("b")); !slices.Equal(got, []string{"1", "x", "y"}) {
				t.Errorf("got %q", got)
			}
		})
	}
}

// Unsupported Redis 8 data is reported, and the rest is imported.
func TestRDBOfRedis8(t *testing.T) {
	server := serverStore(t, realredis.Redis8)
	server.do("VADD", "vectors", "VALUES", 2, 1, 2, "e")
	server.do("ARSET", "array", 0, "short", 1, 3.5, "a value that is not a short one")
	server.do("ARINSERT", "ring", "x", "y")
	server.do("XADD", "once", "IDMP", "producer", "first", "*", "f", "v")
	server.do("XADD", "jobs", "1-1", "f", "v")
	server.do("XADD", "jobs", "2-1", "f", "v")
	server.do("XGROUP", "CREATE", "jobs", "g", 0)
	server.do("XREADGROUP", "GROUP", "g", "ann", "STREAMS", "jobs", ">")
	server.do("XNACK", "jobs", "g", "FAIL", "IDS", 1, "1-1")
	ours := machineStore(t)
	want := []string{
		"array: an array of Redis 8.8", "ring: an array of Redis 8.8", "vectors: a value of the module type vectorset",
	}
	if got := ours.load(server.save()); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	for _, line := range want {
		key, note, _ := strings.Cut(line, ": ")
		rec, err := rdb.Inspect([]byte(server.do("DUMP", key)[0]))
		if err != nil || rec.Why != note && !slices.Equal(rec.Lost, []rdb.Loss{rdb.Loss(note)}) {
			t.Errorf("the payload of %s: %+v, %v", key, rec, err)
		}
	}
	for _, s := range []*store{server, ours} { // only the released entry is idle for so long
		s.do("XADD", "once", "IDMP", "producer", "first", "*", "f", "v")
		got := slices.Concat(s.do("XLEN", "once"), s.do("XAUTOCLAIM", "jobs", "g", "bob", day, 0, "JUSTID"))
		if !slices.Equal(got, []string{"1", "0-0", "1-1"}) {
			t.Errorf("got %q", got)
		}
	}
}

// Each target accepts converted payloads from servers with newer formats.
func TestConvertForServers(t *testing.T) {
	type dumped struct {
		payload []byte
		value   []string
	}
	all := map[string]dumped{}
	for _, ref := range []*realredis.Reference{realredis.Redis74, realredis.Redis8, realredis.Valkey9} {
		s := serverStore(t, ref)
		s.generate(0)
		for _, key := range s.do("KEYS", "*") {
			all[key+" of "+ref.Name] = dumped{[]byte(s.do("DUMP", key)[0]), s.value(key)}
		}
	}
	for ref, target := range serverTargets {
		s := serverStore(t, ref)
		for key, d := range all {
			payload, err := rdbfile.ConvertPayload(d.payload, rdbfile.Target{Target: target}, false)
			if strings.HasPrefix(key, "timed") && !target.HoldsFieldExpiry() {
				if !errors.Is(err, rdbfile.ErrFieldExpiry) {
					t.Errorf("%s for %s: %v", key, target, err)
				}
				payload, err = rdbfile.ConvertPayload(d.payload, rdbfile.Target{Target: target}, true)
				d.value = d.value[:len(d.value)-3]
			}
			realredis.Must(t, err)
			if reply := s.try("RESTORE", key, 0, payload); reply[0] == '-' || !slices.Equal(s.value(key), d.value) {
				t.Errorf("%s is not the same in %s: %s", key, target, reply)
			}
		}
	}
}

func TestRDBFieldExpiryForOlderTargets(t *testing.T) {
	ours := machineStore(t)
	for i := range 7 {
		ours.do("HSET", fmt.Sprint("h\n", i), "a", 1, "b", 2)
		ours.do("HPEXPIREAT", fmt.Sprint("h\n", i), farOff, "FIELDS", 1, "a")
	}
	ours.do("HSET", "plain", "a", 1)
	_, _, err := ours.export(rdbfile.Options{For: rdbfile.Target{Target: rdb.Valkey8}})
	var refused *rdbfile.FieldExpiryError
	if !errors.As(err, &refused) || refused.Hashes != 7 || len(refused.First) != 5 ||
		!strings.HasPrefix(err.Error(), `7 hashes have fields that expire, which valkey-8 cannot hold: "h\n`) || !strings.HasSuffix(err.Error(), "and 2 more") {
		t.Fatalf("got %v", err)
	}
	if _, file, err := ours.export(rdbfile.Options{For: rdbfile.Target{Target: rdb.Valkey9}, DropFieldExpiry: true}); err != nil || file.Dropped() != nil {
		t.Errorf("Valkey 9 holds them, but: %v", err)
	}
	b, file, err := ours.export(rdbfile.Options{For: rdbfile.Target{Target: rdb.Valkey8}, DropFieldExpiry: true, Aux: []rdbfile.AuxField{{Name: "note", Value: "mine"}}})
	if err != nil || file.Dropped().Error() != refused.Error() {
		t.Fatalf("allowed: %v", err)
	}
	if !bytes.Contains(b, []byte("\xfa\x0braftkv-keys\xc0\x08\xfa\x04note\x04mine")) {
		t.Errorf("auxiliary fields are missing in %.200q", b)
	}
	server := serverStore(t, realredis.Followed)
	server.reload(b)
	if got := server.value("h\n3"); !slices.Equal(got, []string{"a=1", "b=2"}) {
		t.Errorf("got %q", got)
	}
}

// Values unpacked in several parts are complete, and duplicates across parts are detected.
func TestRestoreInParts(t *testing.T) {
	const n = 20_000
	from, to := machineStore(t), machineStore(t)
	number := func(i int) []string { return []string{strconv.Itoa(i)} }
	from.do("RPUSH", "list", items(n, number))
	from.do("SADD", "set", items(n, number))
	from.do("ZADD", "zset", items(2*n, number))
	from.do("HSET", "hash", items(2*n, number))
	from.do("HSET", "timed", items(2*n, number, "a", "1"))
	from.do("HPEXPIREAT", "timed", farOff, "FIELDS", 1, "a")
	from.generateStream("stream", n/4, func(i int) []string { return items(2, number) })
	for _, key := range from.do("KEYS", "*") {
		to.do("RESTORE", key, 0, from.do("DUMP", key)[0])
	}
	sameContent(t, "restored", to.content(true), from.content(true))
	twice := rdb.SetPayload(nil, false, n+1, func(fn func([]byte) bool) {
		for i := range n + 1 {
			fn(strconv.AppendInt(nil, int64(i%n), 10))
		}
	})
	if reply := to.try("RESTORE", "set", 0, twice, "REPLACE"); reply[0] != '-' || !maps.Equal(to.content(true), from.content(true)) {
		t.Errorf("a member twice: %s", reply)
	}
}
