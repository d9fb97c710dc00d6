//go:build integration

package translate

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/fsm/importstep"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/tests/support/gen"
	"github.com/raftkv/raftkv/tests/support/peer"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// describe is a script that returns one line per element of the keys in ARGV. Running as a script
// prevents expiry midway. The first argument selects whether to report exact expiry times.
const describe = `
local lines = {}
for k = 2, #ARGV do
  local key = ARGV[k]
  local function say(...) lines[#lines + 1] = table.concat({key, ...}, ' ') end
  local kind = redis.call('TYPE', key).ok
  say(kind, ARGV[1] == 'true' and string.format('%.0f', redis.call('PEXPIRETIME', key)) or math.min(0, redis.call('PTTL', key)))
  if kind == 'string' then
    local value = redis.call('GET', key)
    say(value:sub(1, 4) == 'HYLL' and tostring(tonumber(redis.pcall('PFCOUNT', key, key))) or value)
  elseif kind == 'list' then say(table.concat(redis.call('LRANGE', key, 0, -1), ' '))
  elseif kind == 'set' then for _, m in ipairs(redis.call('SMEMBERS', key)) do say(m) end
  elseif kind == 'zset' then
    local all = redis.call('ZRANGE', key, 0, -1, 'WITHSCORES')
    for i = 1, #all, 2 do say(all[i], string.format('%.12g', tonumber(all[i + 1]) + 0)) end
  elseif kind == 'hash' then
    local all = redis.call('HGETALL', key)
    for i = 1, #all, 2 do say(all[i], all[i + 1], string.format('%.0f', redis.pcall('HPEXPIRETIME', key, 'FIELDS', 1, all[i])[1] or -1)) end
  elseif kind == 'stream' then
    for _, e in ipairs(redis.call('XRANGE', key, '-', '+')) do say(e[1], table.concat(e[2], ' ')) end
    for _, g in ipairs(redis.call('XINFO', 'GROUPS', key)) do
      say(g[2], g[8])
      for _, p in ipairs(redis.call('XPENDING', key, g[2], '-', '+', 1000)) do say(g[2], p[1], p[2]) end
    end
  end
end
return lines`

// follower is a Machine that applies the translated replication stream of a real server.
type follower struct {
	t              *testing.T
	client, stream *client.Conn
	m              *peer.Machine
	db             int
	start          int64 // the Machine's frozen clock; keys expire only when the server deletes them
	exact          bool  // the server sends absolute times
	seen           []string
	steps          int // import steps so far
}

func follow(t *testing.T, ref *realredis.Reference) *follower {
	server := ref.Run(t, "--repl-diskless-sync", "no")
	f := &follower{t: t, start: time.Now().UnixMilli(), exact: ref != realredis.Redis6}
	var err error
	for _, c := range []**client.Conn{&f.client, &f.stream} {
		*c, err = client.Dial(t.Context(), client.Address{Network: "unix", Host: server.Socket})
		f.must(err)
		(*c).SetTimeout(time.Minute)
	}
	f.m, err = peer.NewMachine()
	f.must(err)
	f.stream.Send(words("PSYNC ? -1")...)
	f.must(f.stream.Flush())
	_, err = f.stream.Line()
	f.must(err)
	file, _, err := f.stream.File()
	f.must(err)
	_, err = io.Copy(io.Discard, file)
	f.must(err)
	return f
}

func (f *follower) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatalf("%v, after\n%s", err, strings.Join(f.seen[max(0, len(f.seen)-12):], "\n"))
	}
}

// run runs a command on the server, which may reject it.
func (f *follower) run(args command) resp.Value {
	f.client.Send(args...)
	f.must(f.client.Flush())
	reply, err := f.client.Receive()
	if client.Code(err) == "" {
		f.must(err)
	}
	return reply
}

// catchUp applies the pending stream and returns the last translation error.
func (f *follower) catchUp() (refusal error) {
	f.run(words("PUBLISH end end"))
	for {
		v, err := f.stream.Receive()
		f.must(err)
		var args command
		for _, e := range v.Elems {
			args = append(args, e.Str)
		}
		switch {
		case is(args[0], "PUBLISH"):
			return refusal
		case is(args[0], "SELECT"):
			f.db, _ = strconv.Atoi(string(args[1]))
		case !is(args[0], "MULTI", "EXEC", "PING", "REPLCONF"):
			f.seen = append(f.seen, fmt.Sprintf("%.40q", args))
			commands, err := Append(nil, args, time.Now().UnixMilli())
			refusal = errors.Join(refusal, err)
			for _, c := range commands {
				if is(c[0], "XADD") && parseTrimOptions(c).idempotent || is(c[0], "HSETEX", "HPEXPIREAT") {
					c = f.asImportStep(c)
				}
				f.must(f.apply(f.db, c).Err())
			}
		}
	}
}

// asImportStep wraps a command whose form is accepted only in an import.
func (f *follower) asImportStep(c command) command {
	if f.steps++; f.steps == 1 {
		f.must(f.apply(0, words("RAFT.IMPORT OPEN i me SHARED")).Err())
	}
	step := importstep.Append(nil, importstep.Command{DB: f.db, Args: c})
	return append(words(fmt.Sprint("RAFT.IMPORT RUN i me ", f.steps, " at")), step)
}

func (f *follower) apply(db int, args command) resp.Value {
	raw, err := f.m.Do(peer.Call{Proto: 2, DB: db, Now: f.start, Args: args})
	f.must(err)
	v, err := resp.Parse(raw)
	f.must(err)
	return v
}

// compare catches up and fails the test if the given keys differ.
func (f *follower) compare(keys ...string) {
	f.t.Helper()
	args := client.Args(slices.Concat([]string{"EVAL", describe, "0", strconv.FormatBool(f.exact)}, keys)...)
	lines := func(v resp.Value) (all []string) {
		f.must(v.Err())
		for _, e := range v.Elems {
			all = append(all, e.Text())
		}
		slices.Sort(all)
		return all
	}
	want := lines(f.run(args))
	f.must(f.catchUp())
	if got := lines(f.apply(0, args)); !slices.Equal(got, want) {
		only := func(a, b []string) []string {
			return slices.DeleteFunc(slices.Clone(a), func(line string) bool { return slices.Contains(b, line) })
		}
		f.must(fmt.Errorf("only here: %.200q\nonly there: %.200q", only(got, want), only(want, got)))
	}
}

func TestStreamsOfRealServers(t *testing.T) {
	for _, ref := range realredis.All {
		t.Run(ref.Name, func(t *testing.T) {
			t.Parallel()
			f := follow(t, ref)
			for line := range strings.Lines(newerWrites) {
				f.run(words(line))
				f.compare("a", "b", "c", "d", "h", "x")
			}
			g := gen.New(1, declared().Specs(), func(name, token string) bool {
				return token != "BLOCK" && !slices.Contains(notSent, name) && !strings.Contains(name, ".") // the servers have no modules
			})
			g.Now = f.start
			for step := range 1500 {
				c, args := g.Command()
				waits := c.Flags&spec.Blocking != 0 && (c.Group != spec.Stream || slices.ContainsFunc(args, func(w []byte) bool { return is(w, "BLOCK") }))
				if c.Kind == spec.Write && c.Group != spec.Scripting && !waits {
					f.run(args)
				}
				if step%100 == 0 {
					g.Theme()
				}
				if step%10 == 0 {
					f.compare(gen.Keys()...)
				}
			}
			if len(f.seen) < 200 {
				t.Errorf("received only %d commands", len(f.seen))
			}
		})
	}
}

// notSent lists commands excluded from random generation because they do not affect values.
var notSent = []string{"debug", "pfdebug", "pfselftest"}

// TestRedis8OnlyCommands covers BITOP, which translates to several commands, and the stream
// commands whose effect depends on the consumer groups.
func TestRedis8OnlyCommands(t *testing.T) {
	f, r := follow(t, realredis.Redis8), rand.New(rand.NewPCG(8, 2))
	pick := func(from ...string) string { return from[r.IntN(len(from))] }
	for range 300 {
		f.run(words("MSET a " + pick("abc", "z") + " b Q1 c ~~0z"))
		line := "BITOP " + pick("DIFF", "DIFF1", "ANDOR", "one")
		for range 2 + r.IntN(4) {
			line += " " + pick("a", "b", "c", "d", "none")
		}
		f.run(words(line))
		if err := f.catchUp(); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		f.compare("a", "b", "c", "d", "none")
	}
	for range 100 {
		f.run(words("DEL x"))
		for id := range 8 {
			f.run(words(fmt.Sprintf("XADD x %d-%d f v", 1+id/2, id%2)))
		}
		for _, group := range []string{"g", "h"}[:r.IntN(3)] {
			f.run(words("XGROUP CREATE x " + group + " 0"))
			f.run(words(fmt.Sprintf("XREADGROUP GROUP %s c COUNT %d STREAMS x >", group, 1+r.IntN(8))))
		}
		for i := range 6 {
			// Redis does not replicate an XDELEX that only removes pending entries.
			fresh := fmt.Sprint("20-", i)
			f.run(words("XADD x " + fresh + " f v"))
			id := func() string { return pick("1", "2", "3", "4", "9") + pick("", "-0", "-1") }
			mode, ids := pick("", "KEEPREF", "DELREF", "ACKED", "acked"), " IDS 4 "+id()+" "+id()+" "+id()+" "+fresh+" "
			f.run(words("XNACK x g " + pick("SILENT", "FAIL", "FATAL") + ids))
			f.run(words("XTRIM x MAXLEN " + pick("~", "=") + " 7 " + mode))
			f.run(words(pick("XDELEX x ", "XACKDEL x g ", "XACKDEL x h ") + pick(mode+ids, ids+mode)))
			f.compare("x")
		}
	}
}
