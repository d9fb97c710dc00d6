package fsm

import (
	"crypto/sha1"
	"encoding/hex"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/resp"
)

// BenchmarkScript applies entries of 50 calls: of a command, and of scripts.
func BenchmarkScript(b *testing.B) {
	const bucket = `
local rate, room, asked = tonumber(ARGV[1]), tonumber(ARGV[2]), tonumber(ARGV[3])
local time = redis.call('time')
local now = time[1] + time[2] / 1000000
local bucket = redis.call('hmget', KEYS[1], 'tokens', 'at')
local tokens, at = tonumber(bucket[1]) or room, tonumber(bucket[2]) or now
tokens = math.min(room, tokens + math.max(0, now - at) * rate)
local allowed = tokens >= asked
if allowed then tokens = tokens - asked end
redis.call('hset', KEYS[1], 'tokens', tokens, 'at', now)
redis.call('expire', KEYS[1], math.ceil(room / rate) * 2)
return { allowed and 1 or 0, tostring(tokens) }`
	const job = `
local wait, active, meta, events = KEYS[1] .. ':wait', KEYS[1] .. ':active', KEYS[1] .. ':meta', KEYS[1] .. ':events'
if redis.call('hexists', meta, 'paused') == 1 then return {} end
local id = redis.call('rpoplpush', wait, active)
if not id then
  for i = 1, 20 do redis.call('lpush', wait, i) end
  redis.call('del', active)
  id = redis.call('rpoplpush', wait, active)
end
local job = KEYS[1] .. ':' .. id
redis.call('set', job .. ':lock', ARGV[1], 'PX', 30000)
redis.call('zrem', KEYS[1] .. ':prioritized', id)
redis.call('xadd', events, 'MAXLEN', '~', 100, '*', 'event', 'active', 'jobId', id, 'prev', 'waiting')
redis.call('hmset', job, 'name', 'mail', 'data', ARGV[2], 'opts', '{"attempts":3}', 'timestamp', 1700000000000, 'processedOn', 1700000000001)
redis.call('hincrby', job, 'ats', 1)
return { redis.call('hgetall', job), id }`
	for _, tt := range []struct {
		name, script string
		args         []string
	}{
		{"INCR", "", []string{"INCR", "k"}},
		{"nothing", "return 1", []string{"0"}},
		{"script with INCR", "return redis.call('incr', KEYS[1])", []string{"1", "k"}},
		{"release of a lock", "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0", []string{"1", "lock", "token"}},
		{"token bucket", bucket, []string{"1", "b", "10", "100", "1"}},
		{"next job", job, []string{"1", "q", "token", "data"}},
		{"1,000 calls", "for i = 1, 1000 do redis.call('incr', KEYS[1]) end", []string{"1", "k"}},
	} {
		r := newRig(b)
		line := tt.args
		if tt.script != "" {
			r.apply(entry.Proposal{Commands: []entry.Command{{Args: [][]byte{[]byte("SCRIPT"), []byte("LOAD"), []byte(tt.script)}}}})
			sum := sha1.Sum([]byte(tt.script))
			line = append([]string{"EVALSHA", hex.EncodeToString(sum[:])}, tt.args...)
		}
		var args [][]byte
		for _, word := range line {
			args = append(args, []byte(word))
		}
		batch := &entry.Batch{Version: feature.Newest, ID: 1, Now: start}
		writers := make([]*resp.Writer, benchCallers)
		for i := range writers {
			writers[i] = resp.NewWriter(2, nil)
			batch.Proposals = append(batch.Proposals, entry.Proposal{Commands: []entry.Command{{Args: args}}})
		}
		b.Run(tt.name, func(b *testing.B) {
			benchEntry(b, benchCallers, func(int) {
				for _, w := range writers {
					w.Reset(2)
				}
				r.index++
				r.m.Apply(Position{Index: r.index, Term: 1}, batch, writers)
			})
			if reply := writers[0].Bytes(); len(reply) == 0 || reply[0] == '-' {
				b.Fatalf("%q", reply)
			}
		})
	}
}
