//go:build linux

package bench

import (
	"context"
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// The scripts are typical of what applications send.
const (
	releaseLock = `
if redis.call('get', KEYS[1]) == ARGV[1] then
  return redis.call('del', KEYS[1])
end
return 0`

	tokenBucket = `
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

	// nextJob mimics BullMQ's move from waiting to active. The jobs are recycled.
	nextJob = `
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

	thousandCalls = `for i = 1, 1000 do redis.call('incr', KEYS[1]) end`

	incr = `return redis.call('incr', KEYS[1])`
)

// Labels of the baseline loads, and of the script in which all clients use one key.
const (
	besideScripts = "SET beside scripts"
	oneIncr       = "INCR of one key"
	oneScript     = "script that does INCR of one key"
)

const scripted = "script"

// scriptedLoads lists the script loads and their baselines.
var scriptedLoads = []typedLoad{
	{group: scripted, label: besideScripts, command: "SET s:%r %v"},
	{group: scripted, label: "release of a lock", script: releaseLock, command: "1 lock:%r token", fill: locks},
	{group: scripted, label: "token bucket", script: tokenBucket, command: "1 bucket:%r 10 100 1"},
	{group: scripted, label: "next job of a queue", script: nextJob, command: "1 queue token %v"},
	{group: scripted, label: "1,000 calls", script: thousandCalls, command: "1 i:%r"},
	{group: scripted, label: oneIncr, command: "INCR counter"},
	{group: scripted, label: oneScript, script: incr, command: "1 counter"},
}

// locks creates the locks before a load. Most are still held when a round releases them.
var locks = &dataset{each: func(c, _, _ int) []string { return []string{"SET", digits("lock:", c), "token"} }}

func hashOf(script string) string {
	sum := sha1.Sum([]byte(script))
	return hex.EncodeToString(sum[:])
}

// scriptedShapes returns the script shapes. Single-key loads run both with 50 clients and
// pipelined, to isolate the cost of a call.
func (s *Scale) scriptedShapes() (all []Shape) {
	for i := range scriptedLoads {
		t := &scriptedLoads[i]
		for _, how := range [][2]int{{1, 1}, {50, 1}, {50, 16}} {
			if how[0] == 1 && (t.label == oneIncr || t.label == oneScript) {
				continue
			}
			all = append(all, Shape{
				Name: fmt.Sprintf("%s c=%d P=%d", t.label, how[0], how[1]), Part: "scripts", Group: t.group,
				Command: t.label, Conns: how[0], Pipeline: how[1], Size: defaultValueSize, Keys: s.Keys, typed: t,
			})
		}
	}
	return all
}

// KnownScripts is the memory used by a system's script cache.
type KnownScripts struct {
	System  string `json:"system"`
	Scripts int    `json:"scripts"`
	Size    int    `json:"size"`  // source bytes per script
	Bytes   int64  `json:"bytes"` // resident memory that they added, in one process
}

func (r *runner) scripts(ctx context.Context) error {
	r.filled = map[string]*dataset{}
	for _, s := range r.allServers {
		if !(Shape{typed: &typedLoad{}}).appliesTo(s.Name()) {
			continue
		}
		addr, err := s.Addr(ctx)
		if err != nil {
			return err
		}
		var loads [][]string
		for _, t := range scriptedLoads {
			if t.script != "" {
				loads = append(loads, []string{"SCRIPT", "LOAD", t.script})
			}
		}
		if err := load.Feed(ctx, addr, typesDB, slices.Values(loads)); err != nil {
			return fmt.Errorf("%s: %w", s.Name(), err)
		}
	}
	if err := throughput("scripts")(r, ctx); err != nil {
		return err
	}
	return r.scriptCache(ctx)
}

// scriptCache measures the memory of cached scripts on otherwise unused servers.
func (r *runner) scriptCache(ctx context.Context) error {
	for _, name := range []string{peers.RaftKV, peers.RedisAlways} {
		s, err := r.start(ctx, name, false)
		if err != nil {
			return err
		}
		if s != nil {
			if err := errors.Join(r.scriptCacheAt(ctx, s), r.discard(s)); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	return nil
}

func (r *runner) scriptCacheAt(ctx context.Context, s peers.Server) error {
	addr, err := s.Addr(ctx)
	if err != nil {
		return err
	}
	if err := r.awaitIdle(ctx, s); err != nil {
		return err
	}
	before, err := residentOf(s)
	if err != nil {
		return err
	}
	k := KnownScripts{System: s.Name(), Scripts: max(1, r.Scale.Keys/10), Size: len(tokenBucket)}
	err = load.Feed(ctx, addr, 0, func(yield func([]string) bool) {
		for i := range k.Scripts {
			if !yield([]string{"SCRIPT", "LOAD", fmt.Sprintf("%s -- %d", tokenBucket, i)}) {
				return
			}
		}
	})
	if err != nil {
		return err
	}
	if err := r.awaitIdle(ctx, s); err != nil {
		return err
	}
	time.Sleep(r.Scale.Long) // allow garbage collection
	after, err := residentOf(s)
	k.Bytes = (after - before) / int64(len(s.PIDs()))
	r.res.Known = append(r.res.Known, k)
	r.logf("  %s: %d scripts of %d bytes take %.0f KB in one process", k.System, k.Scripts, k.Size, float64(k.Bytes)/1024)
	return err
}

// scriptGoal compares a script with SET, both relative to Redis, whose scripts also have overhead.
func scriptGoal(s Shape) Goal {
	const wanted = 0.8
	set := besideScripts + strings.TrimPrefix(s.Name, s.Command)
	return Goal{
		What: s.Name + ", ratio to Redis always by that of SET", Limit: wanted, AtLeast: true,
		measure: func(res *Results) (float64, bool) {
			ratio := func(name string) (float64, bool) {
				return Find(res.Shapes, name, peers.RaftKV).Ratio(Find(res.Shapes, name, peers.RedisAlways))
			}
			ours, ok := ratio(s.Name)
			plain, both := ratio(set)
			if !ok || !both || plain == 0 {
				return 0, false
			}
			return ours / plain, true
		},
	}
}

// oneKeyGoal compares a small script with its command, both on one key.
func oneKeyGoal() Goal {
	const how = " c=50 P=1"
	return Goal{
		What: oneScript + how + ", ratio to INCR", Limit: 0.5, AtLeast: true,
		measure: func(res *Results) (float64, bool) {
			return Find(res.Shapes, oneScript+how, peers.RaftKV).Ratio(Find(res.Shapes, oneIncr+how, peers.RaftKV))
		},
	}
}

// ScriptOverhead returns the CPU cost of a pipelined script beyond its single command, in µs per
// process.
func ScriptOverhead(res *Results, system string) (µs float64, ok bool) {
	const how = " c=50 P=16"
	script, plain := Find(res.Shapes, oneScript+how, system), Find(res.Shapes, oneIncr+how, system)
	if script == nil || plain == nil {
		return 0, false
	}
	processes := 1.0
	if system == peers.RaftKV {
		processes = 3
	}
	cpu := func(r Round) float64 { return r.CPU }
	return (script.Median(cpu) - plain.Median(cpu)) * 1e6 / 100_000 / processes, true
}
