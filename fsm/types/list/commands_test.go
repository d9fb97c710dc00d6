package list_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/tests/support/cmdtest"
)

// listDirected covers special states and unusual arguments of the list commands and SORT. It has one command per line.
// Most invalid arguments are in tests/scripts/list instead.
const listDirected = `
LPUSH l a b c
RPUSH l d e f
LRANGE l 0 -1
LRANGE l -100 100
LRANGE l 2 1
LRANGE l 3 3
LRANGE l -2 -1
LRANGE l 6 10
LRANGE none 0 -1
SET s x
LINDEX l 0
LINDEX l -1
LINDEX l -6
LINDEX l -7
LINDEX l 6
LINDEX none abc
LINDEX l 9223372036854775808
LINDEX l -9223372036854775808
LLEN l
LLEN none
LPUSHX none a
RPUSHX none a b
RPUSHX l g h
LPUSHX l z y
LRANGE l 0 -1
LINSERT l BEFORE a 1
LINSERT l after a 2
LINSERT l after h 3
LINSERT l before y 4
LINSERT none before a 1
LINSERT l before nowhere 1
LRANGE l 0 -1
LSET l 0 first
LSET l -1 last
LREM l 1 1
LREM none 0 x
DEL r
RPUSH r a b a b a b a
LREM r 2 a
LRANGE r 0 -1
LREM r -1 b
LRANGE r 0 -1
LREM r 0 a
EXISTS r
RPUSH r a b c d e f g
LTRIM r 1 -2
LRANGE r 0 -1
LTRIM r -3 100
LRANGE r 0 -1
LTRIM r a b
LTRIM none 0 0
LTRIM r 5 1
EXISTS r
RPUSH r a b c
LTRIM r 10 20
EXISTS r
RPUSH r a b c d e f
LPOP r 0
LPOP none
LPOP none 0
LPOP none 1
RPOP none 5
LPOP r
RPOP r
LPOP r 2
RPOP r 9223372036854775807
EXISTS r
RPUSH r a b c
RPOP r 2
RPOP r 9223372036854775808
OBJECT ENCODING l
TYPE l
RPUSH q a b c 1 2 3 c c
LPOS q a
LPOS q c RANK 2
LPOS q c RANK -1
LPOS q c RANK -9223372036854775807
LPOS q c RANK 9223372036854775807
LPOS q c COUNT 2
LPOS q c COUNT 0
LPOS q c COUNT 0 RANK -2
LPOS q c RANK 5 COUNT 0
LPOS q c RANK 5
LPOS q c MAXLEN 2
LPOS q c MAXLEN 3 COUNT 5
LPOS q c COUNT 0 MAXLEN 1 RANK -1
LPOS q c rank 1 rank 2
LPOS none c
LPOS none c COUNT 0
LMOVE q q LEFT RIGHT
LMOVE q q2 right left
LMOVE none q LEFT LEFT
LMOVE none s LEFT LEFT
LMOVE q s LEFT LEFT
LMOVE s q LEFT FOO
LRANGE q 0 -1
RPOPLPUSH q q
RPOPLPUSH q q2
RPOPLPUSH none q
RPOPLPUSH q s
LRANGE q2 0 -1
RPUSH one 1
RPOPLPUSH one one
LMOVE one one LEFT LEFT
LMOVE one other LEFT LEFT
EXISTS one other
LMPOP 1 q LEFT
LMPOP 2 none q right COUNT 2
LMPOP 2 none none LEFT
LMPOP 1 q LEFT COUNT 100
EXISTS q
RPUSH b 1 2 3 4 5 6 7 8 9 10 11 12 13 14
BLPOP none b 0
BRPOP b none 0.5
BLPOP b -0.0001
BLPOP b -inf
BLPOP b 0x1p3
BLPOP b 1e16
BLPOP b 9223372036854775
BLPOP b 9223372036854775.807
BLPOP b 9223372036854775.8
BLPOP s -1
BLMOVE b c LEFT RIGHT 0
BLMOVE b c FOO RIGHT abc
BLMOVE b s LEFT RIGHT 0
BRPOPLPUSH b s 0
BRPOPLPUSH b c 1
BLMPOP 0 1 b LEFT
BLMPOP 0 2 none b RIGHT COUNT 2
BLMPOP -1 0 b LEFT
LRANGE b 0 -1
LRANGE c 0 -1
FLUSHALL
RPUSH n 3 10 2 -1 2.5 1e1
SORT n
SORT n DESC
SORT n DESC ASC
SORT n ALPHA
SORT n ALPHA DESC
SORT n LIMIT 1 2
SORT n LIMIT 1 -1
SORT n LIMIT -5 2
SORT n LIMIT 100 2
SORT n LIMIT 2 100
SORT n LIMIT 0 0
SORT n LIMIT 9223372036854775807 9223372036854775807
SORT n LIMIT -9223372036854775808 -9223372036854775808
SORT n BY nosort
SORT n BY nosort DESC
SORT n BY nosort LIMIT 1 2
SORT n BY nosort DESC LIMIT 1 2
SORT n BY nosort DESC LIMIT 10 2
SORT n BY nosort GET #
SORT n BY w*
SET w3 1
SET w10 20
SET w2 -5.5
SORT n BY w*
SORT n BY w* DESC
SORT n BY w* GET # GET w*
SORT n BY w* GET # GET w* GET nostar LIMIT 1 2
SORT n BY w* ALPHA LIMIT 5 1
SORT n GET w* STORE dst
LRANGE dst 0 -1
SORT n LIMIT 100 1 STORE dst
EXISTS dst
SORT n STORE n
LRANGE n 0 -1
SORT none
SORT none STORE w2
EXISTS w2
SORT w3 STORE none
SET w2 abc
SORT n BY w*
SORT n BY w* STORE dst
SORT n BY w* ALPHA LIMIT 5 1
SET w2  
SORT n BY w*
HSET h3 f 5 g x
HSET h10 f 1 g y
SORT n BY h*->f LIMIT 4 2
SORT n BY h*->f GET h*->g GET #
SORT n BY h*->none GET h*->f
SORT n BY h* LIMIT 0 1
SORT n GET w*->f
SORT n GET h*
SORT n GET h*-> LIMIT 0 1
SORT n GET ->* LIMIT 0 1
SORT n GET *->* LIMIT 0 1
SORT n BY w* BY nosort
SORT n BY nosort BY w*
SORT n STORE a STORE dst2
EXISTS a dst2
SORT_RO n
SORT_RO n DESC LIMIT 0 2
SORT_RO n BY h*->f GET h*->g
SORT_RO none
RPUSH m a b
SORT m ALPHA
SORT m GET # GET #
RPUSH bad 1 2x
SORT bad
SORT bad DESC STORE dst
RPUSH inf inf -inf 0x10 12 +3 .5
SORT inf
EXPIRE dst 100
SORT n STORE dst
TTL dst
COPY n n3
SORT n3 DESC
RENAME n3 n4
LPUSH n4 100
LLEN n
DEL n4 n
`

// TestListsWithoutWriter checks that the state is the same without a Writer, as on followers.
func TestListsWithoutWriter(t *testing.T) {
	with, without := cmdtest.NewStore(2), cmdtest.NewStore(2)
	without.Now, without.Out = with.Now, nil
	state := func(o *cmdtest.Store) string {
		var b strings.Builder
		snap := o.Space.Snapshot()
		_ = snap.Each(0, func(it keyspace.Item) error {
			fmt.Fprintf(&b, "%q %q %d\n", it.Key, it.Value, it.ExpireAt)
			if it.Members != nil {
				_ = it.Members.Parts(func(part []byte) error {
					fmt.Fprintf(&b, "%q\n", part)
					return nil
				})
			}
			return nil
		})
		return b.String()
	}
	for _, line := range strings.Split(strings.Trim(listDirected, "\n"), "\n") {
		args := strings.Split(line, " ")
		with.Do(args...)
		without.Do(args...)
		if a, b := state(with), state(without); a != b {
			t.Fatalf("after %s\nwith a Writer:\n%s\nwithout:\n%s", line, a, b)
		}
	}
}
