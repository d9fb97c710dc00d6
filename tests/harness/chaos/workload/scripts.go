//go:build linux

package workload

import (
	"context"
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	"github.com/raftkv/raftkv/tests/harness/chaos/check"
)

// transaction reads each key, or appends a token to it.
const transaction = `
local results = {}
for i, key in ipairs(KEYS) do
	if (ARGV[i] or '') == '' then
		results[i] = redis.call('GET', key)
	else
		results[i] = redis.call('APPEND', key, ARGV[i])
	end
end
return results`

// library wraps the transaction script as a function.
const library = "#!lua name=chaos\nredis.register_function('run', function(KEYS, ARGV)" + transaction + "\nend)"

// recipe is a client library's lock implementation. KEYS[1] is the lock, KEYS[2] the fencing
// counter, ARGV[1] the client's token and ARGV[2] the TTL in ms. The recipes are mutually
// compatible.
type recipe struct{ take, extend, release string }

var recipes = []recipe{
	{ // redis-py locks with SET NX. Only the holder gets a fencing token.
		take: `
if redis.call('GET', KEYS[1]) ~= ARGV[1] then return false end
return redis.call('INCR', KEYS[2])`,
		extend: `
local holder, left = redis.call('GET', KEYS[1]), redis.call('PTTL', KEYS[1])
if not holder or holder ~= ARGV[1] or left < 0 then return 0 end
redis.call('PEXPIRE', KEYS[1], ARGV[2])
return 1`,
		release: `
local holder = redis.call('GET', KEYS[1])
if not holder or holder ~= ARGV[1] then return 0 end
redis.call('DEL', KEYS[1])
return 1`,
	},
	{ // redislock, which is for go-redis
		take: `
if not redis.call('SET', KEYS[1], ARGV[1], 'NX', 'PX', ARGV[2]) then return false end
return redis.call('INCR', KEYS[2])`,
		extend:  `if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('PEXPIRE', KEYS[1], ARGV[2]) else return 0 end`,
		release: `if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) else return 0 end`,
	},
	{ // Redlock, with one server
		take: `
if redis.call('EXISTS', KEYS[1]) == 1 then return false end
redis.call('SET', KEYS[1], ARGV[1], 'PX', ARGV[2])
return redis.call('INCR', KEYS[2])`,
		extend: `
if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
redis.call('SET', KEYS[1], ARGV[1], 'PX', ARGV[2])
return 1`,
		release: `
if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
return redis.call('DEL', KEYS[1])`,
	},
}

// fenced locks with RAFT.FENCE, whose counter belongs to the group instead of a key. Its tokens are not
// comparable with those of the recipes.
var fenced = recipe{extend: recipes[1].extend, release: recipes[1].release}

// limiter admits ARGV[1] requests in each window of ARGV[2] ms.
const limiter = `
local number = redis.call('INCR', KEYS[1])
if number == 1 then redis.call('PEXPIRE', KEYS[1], ARGV[2]) end
if number > tonumber(ARGV[1]) then return 0 end
return number`

// run calls a script by its hash, or a library function. The client loads it once, after which
// every node must know it. A script without arguments is read-only, so followers can run it.
func (s *Session) run(ctx context.Context, script string, keys []string, args ...any) answer {
	hash := sha1.Sum([]byte(script))
	load, call, reads := []any{"SCRIPT", "LOAD", script}, []any{"EVALSHA", hex.EncodeToString(hash[:])}, len(args) == 0
	switch {
	case reads:
		call[0] = "EVALSHA_RO"
	case script == library:
		load, call = []any{"FUNCTION", "LOAD", "REPLACE", script}, []any{"FCALL", "run"}
	}
	if !s.loaded[script] {
		if a := s.caller.call(ctx, false, load); a.outcome != check.OK {
			a.outcome = check.Failed // whatever the load's outcome, the script did not run
			return a
		}
		s.loaded[script] = true
	}
	call = append(append(call, len(keys)), list(keys)...)
	return s.caller.call(ctx, reads, append(call, args...))
}

// Script runs steps as one transaction, like Txn, but as a script or a function.
func (s *Session) Script(ctx context.Context, workload check.Workload, steps []check.Step) {
	var keys []string
	var args []any
	reads := true
	for _, step := range steps {
		keys, args = append(keys, step.Key), append(args, step.Arg)
		reads = reads && step.Kind == check.Get
	}
	script := transaction
	if reads {
		args = nil
	} else if s.id%2 == 0 {
		script = library
	}
	op := check.Op{Workload: workload, Kind: check.Txn, Steps: steps, Call: s.rec.History.Now()}
	a := s.run(ctx, script, keys, args...)
	if a.outcome == check.OK {
		for i, reply := range a.last().([]any) {
			steps[i].Result = value(reply)
		}
	}
	s.finish(op, &a, nil)
}

// useLock takes a lock, works, and releases it. Some clients work too long or disappear.
func (w *worker) useLock(ctx context.Context, dice int) {
	r := &recipes[w.id%len(recipes)]
	number := w.keys.given.Add(1) / 500
	if w.caller.place.Sharded && number%2 == 0 {
		r = &fenced
	}
	key := w.keys.name(number)
	op := check.Op{Workload: w.workload, Kind: check.Lock, Key: key, Arg: w.Token(), TTL: 200*time.Millisecond + w.blockTimeout()/3}
	if got := w.take(ctx, r, op); got.Outcome != check.OK || got.Result.Nil {
		time.Sleep(w.blockTimeout() / 8)
		return
	}
	use := func(kind check.Kind, script string) {
		op := op
		op.Kind, op.Call = kind, w.rec.History.Now()
		a := w.run(ctx, script, []string{key}, op.Arg, op.TTL.Milliseconds())
		w.finish(op, &a, func() check.Value { return value(a.last()) })
	}
	work := op.TTL / 10
	if dice < 10 {
		work = op.TTL + w.blockTimeout()/8
	}
	time.Sleep(work)
	if dice%4 == 0 {
		use(check.Extend, r.extend)
		time.Sleep(work)
	}
	if dice%10 > 0 {
		use(check.Unlock, r.release)
	}
}

// take tries to acquire a lock.
func (w *worker) take(ctx context.Context, r *recipe, op check.Op) check.Op {
	op.Call = w.rec.History.Now()
	if r == &fenced {
		a := w.caller.call(ctx, false, []any{"RAFT.FENCE", "SET", op.Key, op.Arg, "NX", "PX", op.TTL.Milliseconds()})
		return w.finish(op, &a, func() check.Value {
			if pair := a.last().([]any); pair[0] != nil {
				return value(pair[1])
			}
			return check.NilValue()
		})
	}
	if r == &recipes[0] {
		a := w.caller.call(ctx, false, []any{"SET", op.Key, op.Arg, "NX", "PX", op.TTL.Milliseconds()})
		if a.outcome != check.OK || a.last() == nil {
			return w.finish(op, &a, check.NilValue)
		}
	}
	a := w.run(ctx, r.take, []string{op.Key, op.Key + ":holders"}, op.Arg, op.TTL.Milliseconds())
	if r == &recipes[0] && (a.outcome == check.Failed || a.outcome == check.OK && a.last() == nil) {
		a.outcome, a.err = check.Unknown, errNoFencingToken
	}
	return w.finish(op, &a, func() check.Value { return value(a.last()) })
}

var errNoFencingToken = errors.New("lost the lock before getting a fencing token")

// admission sends a request to a rate limiter.
func (w *worker) admission(ctx context.Context) {
	const limit = 20
	op := check.Op{
		Workload: w.workload, Kind: check.Admit, Key: w.keys.name(w.keys.given.Add(1) / 1000),
		Arg: fmt.Sprint(limit), TTL: time.Second, Call: w.rec.History.Now(),
	}
	a := w.run(ctx, limiter, []string{op.Key}, op.Arg, op.TTL.Milliseconds())
	w.finish(op, &a, func() check.Value { return value(a.last()) })
}
