package fsm

import (
	"fmt"
	"testing"

	"github.com/raftkv/raftkv/fsm/system"
)

// Replies and stored values follow Redis 7.0 below cluster version 4, and Redis 7.2 from then on.
func TestRedis70Replies(t *testing.T) {
	uneven := "ZADD z"
	for i := range 200 {
		uneven += fmt.Sprintf(" %d m%03d", i, i)
	}
	tests := []struct {
		line, former, now string
		writes            bool
	}{
		{"ZSCORE s a", "$19 0.10000000000000001", "$3 0.1", false},
		{"ZRANGE s 0 -1 WITHSCORES", "*2 $1 a $19 0.10000000000000001", "*2 $1 a $3 0.1", false},
		{"ZSCAN s 0", "*2 $1 0 *2 $1 a $19 0.10000000000000001", "*2 $1 0 *2 $1 a $3 0.1", false},
		{"ZINCRBY s 0 a", "$19 0.10000000000000001", "$3 0.1", true},
		{"OBJECT ENCODING list", "$9 quicklist", "$8 listpack", false},
		{"OBJECT ENCODING set", "$9 hashtable", "$8 listpack", false},
		{"ZRANGEBYLEX z [m050 [m051", "*0", "*2 $4 m050 $4 m051", false},
		{"ZLEXCOUNT z [m050 [m051", ":0", ":2", false},
		{"ZRANGESTORE d z [m050 [m051 BYLEX", ":0", ":2", true},
		{"ZREMRANGEBYLEX z [m050 [m051", ":0", ":2", true},
		{"XSETID x 1-1", "+OK", "-ERR The ID specified in XSETID is smaller than current max_deleted_entry_id", true},
		{"BITFIELD f OVERFLOW SAT SET i8 0 -9223372036854775808 GET i8 0 SET i8 0 0", "*3 :0 :-128 :-128", "*3 :0 :127 :127", true},
		{"BLPOP list 9223372036854775", "*2 $4 list $1 a", "-ERR timeout is out of range", true},
	}
	r := &rig{t: t, m: New(), now: start}
	r.system(system.ClusterInit("test"), system.ClusterVersion(3))
	r.do(uneven, "ZADD s 0.1 a", "RPUSH list a a", "SADD set a", "XADD x 2-1 a b", "XDEL x 2-1")
	for _, raised := range []bool{false, true} {
		if raised {
			r.system(system.ClusterVersion(4))
		}
		for _, tt := range tests {
			want := tt.former
			if raised {
				want = tt.now
			}
			r.want(tt.line+", logged", r.do(tt.line), want)
			if tt.writes {
				continue
			}
			got, err := r.read(start, tt.line)
			if err != nil {
				t.Fatal(err)
			}
			r.want(tt.line, got, want)
		}
	}
}
