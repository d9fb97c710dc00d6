package stream_test

import (
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types/stream"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/cmdtest"
	"github.com/raftkv/raftkv/tests/support/overrides"
)

// streamRig runs stream commands at a given cluster version, on a clock that starts at 1000 s.
type streamRig struct {
	*cmdtest.Store
	t *testing.T
}

func newStreamRig(t *testing.T, version uint64) streamRig {
	r := streamRig{cmdtest.NewStore(2), t}
	r.Now, r.Version = 1_000_000, version
	return r
}

// want checks that the reply to line, with its lines joined by spaces, contains part.
func (r streamRig) want(line, part string) {
	r.t.Helper()
	if got := strings.ReplaceAll(string(r.Do(strings.Fields(line)...)), "\r\n", " "); !strings.Contains(got, part) {
		r.t.Errorf("%.80s: got %q, want it to contain %q", line, got, part)
	}
}

func (r streamRig) stream(key string) *stream.Stream {
	s, _, _ := keyspace.Find[*stream.Stream](r.Space.View(0, r.Instant()), []byte(key))
	return s
}

func (r streamRig) dump(key string) string {
	reply, _ := resp.Parse(r.Do("DUMP", key))
	return string(reply.Str)
}

func TestIdempotentIDsExpire(t *testing.T) {
	r := newStreamRig(t, feature.StreamRefs)
	r.want("XADD s IDMP p a * f v", "1000000-0")
	r.Now += 50_000
	r.want("XADD s IDMP p b * f v", "1050000-0")
	r.Now += 49_999
	r.want("XADD s IDMP p a * f v", "1000000-0")
	r.Now++
	r.want("XINFO STREAM s", "pids-tracked :1 $12 iids-tracked :1 ")
	r.want("XADD s IDMP p a * f v", "1100000-0")
	r.want("XADD s IDMP p b * f v", "1050000-0")
	r.Now += 100_000
	r.want("XINFO STREAM s", "pids-tracked :0 $12 iids-tracked :0 ")
}

// TestIdleProducersAreSwept checks that memory stays bounded if every entry has a new producer.
func TestIdleProducersAreSwept(t *testing.T) {
	r := newStreamRig(t, feature.StreamRefs)
	for i := range 1000 {
		r.Now += 10_000
		r.want("XADD s MAXLEN 0 IDMP p"+strconv.Itoa(i)+" a * f v", "-0")
	}
	if got := r.stream("s").Idempotency().Stored(); got != 10 {
		t.Errorf("%d IIDs are stored, want 10", got)
	}
	r.Now += 100_000
	for range 3 {
		r.want("XADD s MAXLEN 0 * f v", "-")
	}
	if got, want := r.stream("s").Size(), stream.EmptySize+stream.IdempotencySize; got != want {
		t.Errorf("the stream has %d bytes, want %d", got, want)
	}
	r.want("XADD s IDMP p "+strings.Repeat("i", 64<<10+1)+" * f v", string(resp.ErrIdmpTooLong))
}

func TestRetentionSettingsApplyToNewStreams(t *testing.T) {
	r := newStreamRig(t, feature.StreamRefs)
	r.want("XADD old * f v", "-0")
	r.Space.Configure(overrides.Settings{"stream-idmp-duration": 5, "stream-idmp-maxsize": 7})
	r.want("XADD added * f v", "-0")
	r.want("XGROUP CREATE made g 0 MKSTREAM", "+OK")
	r.Do("RESTORE", "restored", "0", r.dump("old"))
	for _, key := range []string{"added", "made", "restored"} {
		r.want("XINFO STREAM "+key, "idmp-duration :5 $12 idmp-maxsize :7 ")
	}
	r.want("XINFO STREAM old", "*20 ") // no further fields
}

// The fields and their order were recorded from Redis 8.8.
func TestStreamInfoWithAllFields(t *testing.T) {
	const unused = "$13 idmp-duration :100 $12 idmp-maxsize :100 $12 pids-tracked :0 $12 iids-tracked :0 $10 iids-added :0 $15 iids-duplicates :0 "
	r := newStreamRig(t, feature.Fixes810)
	r.want("XADD s 1-0 f v", "1-0")
	r.want("XGROUP CREATE s g 0", "+OK")
	r.want("XINFO STREAM s", "*20 ")
	r.want("XINFO STREAM s FULL", "*14 $4 name $1 g ")
	r.Space.Configure(overrides.Settings{"stream-info-all-fields": 1})
	r.want("XINFO STREAM s", "*32 ")
	r.want("XINFO STREAM s", "1-0 "+unused+"$6 groups ")
	r.want("XINFO STREAM s FULL", "1-0 "+unused+"$7 entries ")
	r.want("XINFO STREAM s FULL", "*16 $4 name $1 g ")
	r.want("XINFO STREAM s FULL", "pel-count :0 $12 nacked-count :0 $7 pending ")
}

// TestStreamRefsAreGated checks that entries of older cluster versions keep their meaning.
func TestStreamRefsAreGated(t *testing.T) {
	current := newStreamRig(t, feature.StreamRefs)
	for _, line := range []string{"XADD s IDMP p a * f v", "XGROUP CREATE s g 0", "XNACK s g FAIL IDS 1 1000000-0 FORCE"} {
		current.want(line, "")
	}
	r := newStreamRig(t, feature.StreamRefs-1)
	r.Do("RESTORE", "s", "0", current.dump("s"))
	for _, tt := range [][2]string{
		{"XINFO STREAM s", "*20 "},
		{"XINFO CONSUMERS s g", "name $0  $7 pending :1 "},
		{"XADD s IDMP p a * f v", string(resp.ErrStreamID)},
		{"XADD s ACKED * f v", string(resp.ErrStreamID)},
		{"XTRIM s MAXLEN 0 DELREF", string(resp.ErrSyntax)},
		{"XREADGROUP GROUP g c CLAIM 0 STREAMS s >", string(resp.ErrSyntax)},
		{"XREADGROUP GROUP g c STREAMS s +", string(resp.ErrStreamID)},
		{"XGROUP SETID s g 0 ENTRIESREAD 9", "+OK"},
		{"XINFO GROUPS s", "entries-read :9 $3 lag :-8 "},
	} {
		r.want(tt[0], tt[1])
	}
}

// TestClaimOrder checks the order of entries with the same delivery time, and the idle boundary.
func TestClaimOrder(t *testing.T) {
	r := newStreamRig(t, feature.StreamRefs)
	for _, line := range []string{"XADD s 1 f v", "XADD s 2 f v", "XGROUP CREATE s g 0", "XREADGROUP GROUP g a CLAIM 9 STREAMS s >", "XCLAIM s g a 0 1"} {
		r.want(line, "")
	}
	r.Now += 99
	r.want("XREADGROUP GROUP g b CLAIM 100 STREAMS s >", "*-1")
	r.Now++
	r.want("XREADGROUP GROUP g b CLAIM 100 COUNT 1 STREAMS s >", "*1 *4 $3 2-0 *2 $1 f $1 v :100 :1 ")
	r.want("XREADGROUP GROUP g b CLAIM 100 STREAMS s >", "*1 *4 $3 1-0 *2 $1 f $1 v :100 :2 ")
}
