package fsm

import "testing"

// Redis 8.8 counts no change for the same commands.
func TestOnlyChangesAreCounted(t *testing.T) {
	r := newRig(t)
	for _, tt := range []struct {
		line string
		want int64
	}{
		{"FLUSHALL", 0}, {"SETBIT b 0 0", 1}, {"SETBIT b 0 0", 0}, {"SETBIT b 0 1", 1}, {"SETBIT b 0 1", 0}, {"SETBIT b 90 0", 1},
		{"BITFIELD f SET i5 0 0", 1}, {"BITFIELD f SET i5 0 0", 0}, {"BITFIELD f INCRBY i5 0 0", 0}, {"BITFIELD f SET i5 90 1", 1},
		{"BITFIELD f GET i5 0", 0}, {`SETRANGE b 0 ""`, 0}, {"SETNX b 1", 0}, {"GETEX b", 0}, {"PERSIST b", 0}, {"RENAME b b", 0},
		{"DEL none", 0}, {"EXPIRE none 1", 0}, {"LPUSH b 1", 0}, {"LPOP none", 0},
		{"SADD s a", 1}, {"SADD s a", 0}, {"SREM s b", 0}, {"ZADD z 1 a", 1}, {"ZADD z 1 a", 0}, {"PFADD p a", 1}, {"PFADD p a", 0},
		{"HSET h a 1", 1}, {"HSET h a 1", 1}, {"HDEL h b", 0}, {"RPUSH l a b", 1}, {"LTRIM l 0 -1", 0}, {"LTRIM l 0 0", 1},
		{"XGROUP CREATE x g $ MKSTREAM", 1}, {"XREADGROUP GROUP g c STREAMS x >", 1}, {"XREADGROUP GROUP g c STREAMS x >", 0},
		{"XADD x 1 f v", 1}, {"XREADGROUP GROUP g c STREAMS x >", 1}, {"XACK x g 2", 0}, {"XACK x g 1", 1}, {"XTRIM x MAXLEN 5", 0},
		{"EVAL return(1) 0", 0}, {"EVAL redis.call('incr','n')redis.call('incr','n') 0", 2}, {"SWAPDB 0 1", 1}, {"FLUSHALL", 1},
	} {
		before := r.m.Changes()
		if r.do(tt.line); r.m.Changes()-before != tt.want {
			t.Errorf("%s: got %d changes, want %d", tt.line, r.m.Changes()-before, tt.want)
		}
	}
	before := r.m.Changes()
	r.eval("redis.call('SET', 'k', 1) return string.rep('x', 2e9)") // exceeds a limit
	r.want("a rollback", r.do("EXISTS k"), ":0")
	r.run("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function() end)")
	if got := r.m.Changes() - before; got != 1 {
		t.Errorf("got %d changes for a rollback and a library, want 1", got)
	}
}
