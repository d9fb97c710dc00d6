package fsm

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/tests/support/cputime"
)

// proposals builds an entry from lines. "wait" marks a blocking command, and "later" one that was already blocked.
// Semicolons separate the commands of an EXEC, and & those of a pipeline.
func proposals(lines []string) (ps []entry.Proposal) {
	for _, line := range lines {
		p := entry.Proposal{}
		line, p.Blocked = strings.CutPrefix(line, "later ")
		line, p.Waits = strings.CutPrefix(line, "wait ")
		if db, rest, ok := strings.Cut(line, "> "); ok {
			p.DB, line = int(db[0]-'0'), rest
		}
		parts := strings.Split(line, "; ")
		if p.Atomic = len(parts) > 1; !p.Atomic {
			parts = strings.Split(line, " & ")
		}
		p.Commands = writes(parts...)
		if p.Waits && (strings.HasPrefix(line, "XREAD ") || strings.HasPrefix(line, "TS.READ ")) {
			p.Commands[0].Read = true
		}
		ps = append(ps, p)
	}
	return ps
}

// Within an entry, blocking commands are served in Redis's order, and a follower reaches the same
// state.
func TestWaiting(t *testing.T) {
	for _, tt := range []struct {
		name   string
		before string // setup commands, separated by commas
		entry  []string
		want   []string // replies
		then   string   // a final read
		left   string   // its reply
	}{
		{
			name:  "a push serves who waits",
			entry: []string{"wait BLPOP k 0", "RPUSH k a"},
			want:  []string{"*2 $1 k $1 a", ":1"},
			then:  "EXISTS k", left: ":0",
		},
		{
			name:  "a list that is stored over a string serves, though in Redis it does not",
			entry: []string{"wait BLPOP k 0", "SET k text", "RPUSH from a", "SORT from ALPHA STORE k"},
			want:  []string{"*2 $1 k $1 a", "+OK", ":1", ":1"},
			then:  "EXISTS k", left: ":0",
		},
		{
			name:  "nothing comes",
			entry: []string{"wait BLPOP k 0", "wait BLMOVE k l LEFT LEFT 0", "wait BZPOPMIN k 0", "RPUSH other a"},
			want:  []string{"", "", "", ":1"},
		},
		{
			name:   "what is there already",
			before: "RPUSH k a",
			entry:  []string{"wait BLPOP k 0", "wait BLPOP k 0"},
			want:   []string{"*2 $1 k $1 a", ""},
		},
		{
			name:  "who has waited longest is first, and gets no more than one",
			entry: []string{"wait BLPOP k 0", "wait BRPOP k 0", "wait BLPOP k 0", "RPUSH k a b"},
			want:  []string{"*2 $1 k $1 a", "*2 $1 k $1 b", "", ":2"},
		},
		{
			name:  "several elements in one push, of which some are left",
			entry: []string{"wait BLMPOP 0 1 k LEFT COUNT 2", "wait BLPOP k 0", "RPUSH k a b c d"},
			want:  []string{"*2 $1 k *2 $1 a $1 b", "*2 $1 k $1 c", ":4"},
			then:  "LRANGE k 0 -1", left: "*1 $1 d",
		},
		{
			name:  "right after the command, before the next one",
			entry: []string{"wait BLPOP k 0", "RPUSH k a", "LPOP k", "RPUSH k b"},
			want:  []string{"*2 $1 k $1 a", ":1", "$-1", ":1"},
			then:  "LRANGE k 0 -1", left: "*1 $1 b",
		},
		{
			name:  "after an EXEC as a whole",
			entry: []string{"wait BLPOP k 0", "RPUSH k a; LPUSH k b; LPOP k"},
			want:  []string{"*2 $1 k $1 a", "*3 :1 :2 $1 b"},
		},
		{
			name:  "an EXEC that takes back what it brought",
			entry: []string{"wait BLPOP k 0", "RPUSH k a; DEL k"},
			want:  []string{"", "*2 :1 :1"},
		},
		{
			name:  "keys of one EXEC, in the order in which they got ready",
			entry: []string{"wait BLMOVE a log RIGHT RIGHT 0", "wait BLMOVE b log RIGHT RIGHT 0", "RPUSH b 2; RPUSH a 1"},
			want:  []string{"$1 1", "$1 2", "*2 :1 :1"},
			then:  "LRANGE log 0 -1", left: "*2 $1 2 $1 1",
		},
		{
			name:  "a key that was there with another type is ready once it has the right one",
			entry: []string{"wait BLMOVE a log RIGHT RIGHT 0", "wait BLMOVE b log RIGHT RIGHT 0", "SET a x; RPUSH b 2; DEL a; RPUSH a 1"},
			want:  []string{"$1 1", "$1 2", "*4 +OK :1 :1 :1"},
			then:  "LRANGE log 0 -1", left: "*2 $1 2 $1 1",
		},
		{
			name:  "one client on several keys, which one EXEC fills, takes its own first key",
			entry: []string{"wait BLPOP a b 0", "RPUSH b 2; RPUSH a 1"},
			want:  []string{"*2 $1 a $1 1", "*2 :1 :1"},
			then:  "LRANGE b 0 -1", left: "*1 $1 2",
		},
		{
			name:  "one client twice on one key",
			entry: []string{"wait BLPOP k k 0", "wait BLPOP k 0", "RPUSH k a", "RPUSH k b"},
			want:  []string{"*2 $1 k $1 a", "*2 $1 k $1 b", ":1", ":1"},
		},
		{
			name:  "chains that feed each other",
			entry: []string{"wait BLMOVE b c LEFT LEFT 0", "wait BLMOVE a b LEFT LEFT 0", "wait BLPOP c 0", "RPUSH a x"},
			want:  []string{"$1 x", "$1 x", "*2 $1 c $1 x", ":1"},
		},
		{
			name:  "a ring ends",
			entry: []string{"wait BRPOPLPUSH a b 0", "wait BRPOPLPUSH b a 0", "wait BRPOPLPUSH a a 0", "RPUSH a x"},
			want:  []string{"$1 x", "$1 x", "$1 x", ":1"},
			then:  "LRANGE a 0 -1", left: "*1 $1 x",
		},
		{
			name:  "a target of the wrong type",
			entry: []string{"wait BLMOVE a s LEFT LEFT 0", "wait BLPOP a 0", "SET s x", "RPUSH a 1"},
			want: []string{
				"-WRONGTYPE Operation against a key holding the wrong kind of value", "*2 $1 a $1 1", "+OK", ":1",
			},
		},
		{
			name:  "a key of the wrong type keeps them waiting",
			entry: []string{"wait BLPOP k 0", "ZADD k 1 m", "DEL k", "RPUSH k a"},
			want:  []string{"*2 $1 k $1 a", ":1", ":1", ":1"},
		},
		{
			name:   "but not who finds it there",
			before: "ZADD k 1 m",
			entry:  []string{"wait BLPOP k 0"},
			want:   []string{"-WRONGTYPE Operation against a key holding the wrong kind of value"},
		},
		{
			name:   "nor who waited before it came",
			before: "SET b x",
			entry:  []string{"later wait BZPOPMIN a b 0", "later wait BZPOPMIN b a 0", "ZADD a 1 m 2 n"},
			want:   []string{"*3 $1 a $1 m $1 1", "-WRONGTYPE Operation against a key holding the wrong kind of value", ":2"},
		},
		{
			name:   "a group that was set back serves those who wait only with the next entry",
			before: "XADD s 1-0 f v,XGROUP CREATE s g 0",
			entry:  []string{"later wait XREADGROUP GROUP g c BLOCK 0 STREAMS s >", "XADD s 2-0 f v"},
			want:   []string{"*1 *2 $1 s *2 *2 $3 1-0 *2 $1 f $1 v *2 $3 2-0 *2 $1 f $1 v", "$3 2-0"},
		},
		{
			name:  "sorted sets",
			entry: []string{"wait BZPOPMAX k 0", "wait BLPOP k 0", "wait BZMPOP 0 1 k MIN COUNT 5", "wait BZPOPMIN k 0", "ZADD k 1 a 2 b 3 c"},
			want:  []string{"*3 $1 k $1 c $1 3", "", "*2 $1 k *2 *2 $1 a $1 1 *2 $1 b $1 2", "", ":3"},
		},
		{
			name:   "whatever makes a key",
			before: "RPUSH l 2 1,RPUSH m 3,SADD s 4",
			entry: []string{
				"wait BLPOP sorted 0", "wait BLPOP renamed 0", "wait BZPOPMIN union 0", "wait 1> BLPOP m 0",
				"SORT l STORE sorted", "RENAME l renamed", "ZUNIONSTORE union 1 s", "MOVE m 1",
			},
			want: []string{
				"*2 $6 sorted $1 1", "*2 $7 renamed $1 2", "*3 $5 union $1 4 $1 1", "*2 $1 m $1 3",
				":2", "+OK", ":1", ":1",
			},
		},
		{
			name:   "databases that are swapped",
			before: "RPUSH k a",
			entry:  []string{"wait 1> BLPOP k 0", "wait 2> BLPOP k 0", "SWAPDB 0 1"},
			want:   []string{"*2 $1 k $1 a", "", "+OK"},
		},
		{
			name:  "between the commands of a pipeline",
			entry: []string{"wait BLPOP k 0", "RPUSH k a & LPOP k & RPUSH k b"},
			want:  []string{"*2 $1 k $1 a", ":1 $-1 :1"},
		},
		{
			name:   "a stream serves every reader, but each group once",
			before: "XADD s 1-0 f v,XGROUP CREATE s g $,XGROUP CREATE s h $",
			entry: []string{
				"wait XREAD BLOCK 0 STREAMS s 1-0", "wait XREAD BLOCK 0 STREAMS s 5-0",
				"wait XREADGROUP GROUP g c1 BLOCK 0 STREAMS s >", "wait XREADGROUP GROUP g c2 BLOCK 0 STREAMS s >",
				"wait XREADGROUP GROUP h c1 BLOCK 0 NOACK STREAMS s >", "wait XREAD BLOCK 0 STREAMS s 1-0",
				"XADD s 2-0 f v",
			},
			want: []string{
				"*1 *2 $1 s *1 *2 $3 2-0 *2 $1 f $1 v", "",
				"*1 *2 $1 s *1 *2 $3 2-0 *2 $1 f $1 v", "",
				"*1 *2 $1 s *1 *2 $3 2-0 *2 $1 f $1 v", "*1 *2 $1 s *1 *2 $3 2-0 *2 $1 f $1 v",
				"$3 2-0",
			},
		},
		{
			name:   "a group that goes",
			before: "XGROUP CREATE s g $ MKSTREAM,XGROUP CREATE t g $ MKSTREAM,XGROUP CREATE u g $ MKSTREAM",
			entry: []string{
				"wait XREADGROUP GROUP g c BLOCK 0 STREAMS s >", "wait XREADGROUP GROUP g c BLOCK 0 STREAMS t >",
				"wait XREADGROUP GROUP g c BLOCK 0 STREAMS u >", "wait XREAD BLOCK 0 STREAMS t 0",
				"XGROUP DESTROY s g", "DEL t", "SET u x",
			},
			want: []string{
				"-NOGROUP No such key 's' or consumer group 'g' in XREADGROUP with GROUP option",
				"-NOGROUP No such key 't' or consumer group 'g' in XREADGROUP with GROUP option",
				"-WRONGTYPE Operation against a key holding the wrong kind of value", "",
				":1", ":1", "+OK",
			},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := newRig(t)
			if tt.before != "" {
				for line := range strings.SplitSeq(tt.before, ",") {
					r.do(line)
				}
			}
			f := follower{Machine: r.copy()}
			ps := proposals(tt.entry)
			got := r.apply(ps...)
			for i, want := range tt.want {
				r.want(tt.entry[i], got[i], want)
			}
			if tt.then != "" {
				got, _ := r.read(r.now, tt.then)
				r.want(tt.then, got, tt.left)
			}
			f.apply(t, Position{Index: r.index, Term: 1}, entry.Append(nil, &entry.Batch{
				Version: feature.Newest, ID: r.index * 7919, Now: r.now, Proposals: ps,
			}))
			if !bytes.Equal(stream(t, r.m), stream(t, f.Machine)) {
				t.Error("a follower has a different state")
			}
		})
	}
}

// A signal for the empty key must wake only its own waiters, even as a node's first signal.
// Retrying other waiters would shift the random numbers of later commands.
func TestEmptyKeyIsOneKey(t *testing.T) {
	r := newRig(t)
	r.do("XGROUP CREATE s g $ MKSTREAM")
	r.do("SADD set 1 2 3 4 5 6 7 8 9 a b c d e f g")
	r.apply(proposals([]string{"wait BLPOP k 0", "RPUSH k a"})...)
	f := follower{Machine: r.copy()}
	ps := proposals([]string{"later wait XREADGROUP GROUP g c BLOCK 0 STREAMS s >", `RPUSH "" a`, "SPOP set"})
	r.apply(ps...)
	f.apply(t, Position{Index: r.index, Term: 1}, entry.Append(nil, &entry.Batch{
		Version: feature.Newest, ID: r.index * 7919, Now: r.now, Proposals: ps,
	}))
	if !bytes.Equal(stream(t, r.m), stream(t, f.Machine)) {
		t.Error("a restarted follower has a different state")
	}
}

// Commands that wait for a minimum of data must not run again after each write of a pipeline.
func TestWaitersWithAMinimumTakeLinearTime(t *testing.T) {
	const waiters, length = 300, 1000
	for wait, write := range map[string]string{
		"TS.READ k >0 BLOCK 0 100000":                  "TS.ADD k %d 1",
		"BLMOVEM k to LEFT LEFT 0 EXACTLY 100000 BULK": "RPUSH k %d",
	} {
		var pipeline []string
		for i := range length {
			pipeline = append(pipeline, fmt.Sprintf(write, i+1))
		}
		last := strings.Join(pipeline, " & ")
		alone := cputime.Of(func() { newRig(t).apply(proposals([]string{last})...) })
		r, ps := newRig(t), proposals(append(slices.Repeat([]string{"later wait " + wait}, waiters), last))
		var replies []string
		took := cputime.Of(func() { replies = r.apply(ps...) })
		if replies[0] != "" || !ps[0].Commands[0].Postponed {
			t.Errorf("%s: got %.50q, want it left for the next entry", wait, replies[0])
		}
		if took > 100*alone {
			t.Errorf("%s: the entry took %v, and %v without waiters", wait, took, alone)
		}
	}
}
