package typetest

import (
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/fsm/types"
)

// flatten returns the replies on one line.
func flatten(replies string) string { return strings.Join(strings.Fields(replies), " ") }

func TestSeriesSettings(t *testing.T) {
	const last, sum, refuse = 1, 5, system.CrossSlotRefuse
	policy := system.Value{Name: "ts-compaction-policy", Text: "sum:10m:1d;max:1s:0d:5m"}
	set := func(name string, n int64) system.Value { return system.Value{Name: name, N: n} }
	for _, tt := range []struct {
		settings    []system.Value
		calls, want string // want is part of the replies
	}{
		{[]system.Value{set("ts-retention-policy", 50)}, "TS.ADD k 100 1; TS.ADD k 49 1", "older than retention"},
		{[]system.Value{set("ts-retention-policy", 50)}, "TS.CREATE k RETENTION 0; TS.ADD k 100 1; TS.ADD k 49 1", ":100 :49"},
		{[]system.Value{set("ts-chunk-size-bytes", 128)}, "TS.CREATE k; TS.INFO k", "+chunkSize :128"},
		{[]system.Value{set("ts-duplicate-policy", sum)}, "TS.ADD k 1 2 ON_DUPLICATE ignored; TS.MADD k 1 3; TS.GET k", ":1 +5"},
		{[]system.Value{set("ts-duplicate-policy", last), set("ts-ignore-max-time-diff", 5), set("ts-ignore-max-val-diff", system.FractionBits(0.5))},
			"TS.INCRBY k 1 TIMESTAMP 1; TS.ADD k 6 1.5; TS.ADD k 6 1.6", ":1 :1 :6"},
		{[]system.Value{policy}, "TS.ADD k 1 2 LABELS a b; TS.ADD k 2 3; TS.ADD k 1005 1; TS.MGET FILTER a=b aggregation=SUM time_bucket=10", "k_SUM_10 *0 *2 :0 +5"},
		{[]system.Value{policy}, "TS.DECRBY k 2 TIMESTAMP 6; TS.ADD k 1005 1; TS.GET k_MAX_1000_5", ":5 +-2"},
		{[]system.Value{policy}, "TS.CREATE k; TS.ADD k 1 1; DBSIZE", ":1 :1"},
		{[]system.Value{policy}, "SET k_SUM_10 taken; TS.ADD k 1 1; TS.ADD k 11 1; GET k_SUM_10; DBSIZE", "taken :3"},
		{[]system.Value{policy}, "TS.ADD k 1 1 LABELS" + strings.Repeat(" a b", 1023) + "; DBSIZE", "1 MB in total :0"},
		{[]system.Value{policy}, "TS.ADD " + strings.Repeat("k", 4090) + " 1 1; DBSIZE", "4 KB :0"},
		{[]system.Value{policy, set("ts-encoding", 1)}, "TS.ADD k 1 1; TS.INFO k_SUM_10", "+retentionTime :86400000 +chunkCount :1 +chunkSize :4096 +chunkType +uncompressed"},
		{[]system.Value{policy, set(system.CrossSlot, refuse)}, "TS.ADD k 1 1; TS.ADD {a} 1 1; DBSIZE", ":1 :1 :4"},
		// A destination has no policy of its own.
		{[]system.Value{policy, set("ts-duplicate-policy", sum)}, "TS.ADD k 1 1; TS.ADD k_SUM_10 0 1; TS.ADD k_SUM_10 0 2; TS.MADD k 1 1 k_SUM_10 0 4; TS.GET k_SUM_10", ":0 +7"},
	} {
		n := newNode(types.Table(), "n", 0, feature.Newest)
		n.system(system.SettingsSet(tt.settings...))
		n = n.reloaded()
		to, catchUp := follower(t, n)
		var got string
		for _, c := range parse(tt.calls) {
			got += n.do(c)
		}
		if !strings.Contains(flatten(got), tt.want) {
			t.Errorf("%v, %.100s: got %.300q, want %q", tt.settings, tt.calls, flatten(got), tt.want)
		}
		catchUp()
		const all = "DEBUG DIGEST; TS.INFO k; TS.GET k_SUM_10 LATEST"
		if got, want := to.read(all), n.read(all); got != want {
			t.Errorf("%v, %.100s: a replica with the default settings has %q, want %q", tt.settings, tt.calls, flatten(got), flatten(want))
		}
	}
}

// The replies are those of RedisTimeSeries 8.8.0.
func TestRulesAfterDeletions(t *testing.T) {
	for _, tt := range [][3]string{
		{"sum", "TS.ADD d 15 7; TS.ADD s 30 1; TS.DEL s 1 12; TS.RANGE d - +", "*1 *2 :15 +7"},
		{"avg", "TS.ADD s 1 1; TS.DEL s 1 1; TS.ADD s 2 nan; TS.ADD s 11 1; TS.RANGE d - +", "*0"},
		{"max", "TS.DELETERULE s d; TS.ADD s 1 4; TS.ADD s 11 5; TS.CREATERULE s d AGGREGATION max 10; TS.DEL s 11 11; TS.GET d LATEST", "*2 :0 +4"},
	} {
		n := newNode(types.Table(), "n", 0, feature.Newest)
		got := flatten(n.do(parse("TS.CREATE s; TS.CREATE d; TS.CREATERULE s d AGGREGATION " + tt[0] + " 10; " + tt[1])...))
		if !strings.HasSuffix(got, tt[2]) {
			t.Errorf("%s: got %q, want %q last", tt[1], got, tt[2])
		}
	}
}
