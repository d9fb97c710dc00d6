package fsm

import (
	"bytes"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/resp"
)

// run runs a command whose arguments may have spaces.
func (r *rig) run(args ...string) string {
	r.t.Helper()
	return r.apply(entry.Proposal{Commands: commandsOf([][]string{args})})[0]
}

// readArgs is run for a read.
func (r *rig) readArgs(args ...string) string {
	r.t.Helper()
	cmd := entry.Command{}
	for _, a := range args {
		cmd.Args = append(cmd.Args, []byte(a))
	}
	w := resp.NewWriter(2, nil)
	if err := r.m.Read(&entry.Proposal{Commands: []entry.Command{cmd}}, r.now, w); err != nil {
		r.t.Fatal(err)
	}
	return short(w)
}

// eval runs a script with one key and one argument.
func (r *rig) eval(text string) string {
	r.t.Helper()
	return r.run("EVAL", text, "1", "k", "a")
}

// TestEval compares replies with those of Redis 7.2, in cases that tests/scripts/scripting lacks. SHA stands for the
// script's hash.
func TestEval(t *testing.T) {
	r := newRig(t)
	r.do("SET s abc")
	for _, tt := range []struct{ script, want string }{
		{"local x = redis.pcall('incr', 's') return {type(x), x.err, x.source, x.line}", "*2 $5 table $43 ERR value is not an integer or out of range"},
		{"error({})", "-ERR unknown error script: SHA, on @user_script:1."},
		{"return {ok='a\\0b'}", "+a"},
		{"return redis.error_reply('x a\\0b')", "-x a"},
		{"return redis.pcall('get', false).ignore_error_stats_update", "$-1"},
		{"redis.setresp(3) return #redis.call('mget', 'no1', 'no2', 's')", ":0"},
		{"return redis.sha1hex(1.5)", "$40 aa8f289ebe6d4db1b4a1038b8931ec8c2b5399fb"},
		{"return redis.log(7, 'y')", "-ERR Invalid log level. script: SHA, on @user_script:1."},
		{"return redis.log(3, 'y')", "$-1"},
		{"return redis.set_repl(1)", "$-1"},
		{"return redis.set_repl(9)", "-ERR Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE. script: SHA, on @user_script:1."},
		{"return {redis.REDIS_VERSION, redis.REDIS_VERSION_NUM}", "*2 $5 7.4.7 :459783"},
		{"return 1e20", ":-9223372036854775808"},
		{"return 0/0", ":-9223372036854775808"},
		{"return {1, 2.7, 'a', false, true, {3}, nil, 4}", "*6 :1 :2 $1 a $-1 :1 *1 :3"},
		{"return {big_number='12\\r34'}", "$5 12 34"},
		{"return type", "$-1"},
		{"redis.setresp(3) local d = redis.call('zscore', 'z', 'a') return type(d)", "$3 nil"},
		{"redis.call('hset', 'h', 'a', 1, '1e2', 1, '9223372036854775808', 1, 14, 1, 4, 1) redis.setresp(3) return (next(redis.call('hgetall', 'h').map))", "$19 9223372036854775808"},
		{"redis.call('setrange', 'long', 200000, 'x') return redis.pcall('lcs', 'long', 'long')", "-" + string(resp.ErrLCSMemory)},
		{"redis.call('select', 1) redis.call('set', 'a', 1) redis.call('select', 0) return redis.call('exists', 'a')", ":0"},
		{"return redis.call('blpop', 'nolist', 0)", "$-1"},
		{"redis.call('sadd', 'set', 'b', 'c', 'a') return redis.call('sort', 'set', 'by', 'nosort')", "*3 $1 a $1 b $1 c"},
		{"return next(redis.pcall('get', false))", "$3 err"},
		{`return redis.error_reply('a\0b')`, "-ERR a"},
		{"return redis.call('xread', 'block', 0, 'streams', 'x', '$')", "$-1"},
		{"return redis.call('publish', 'a', 'b')", ":0"},
		{"#!lua\nreturn x.y", "-ERR user_script:2: Script attempted to access nonexistent global variable 'x' script: SHA, on @user_script:2."},
	} {
		got := r.eval(tt.script)
		if sha, _, found := strings.Cut(cutAfter(got, "script: "), ","); found {
			got = strings.ReplaceAll(got, sha, "SHA")
		}
		r.want(tt.script, got, tt.want)
	}
}

// cutAfter returns what follows the last sep, or "".
func cutAfter(s, sep string) string {
	if at := strings.LastIndex(s, sep); at >= 0 {
		return s[at+len(sep):]
	}
	return ""
}

// TestScriptNumbers checks how numbers are formatted as command arguments.
func TestScriptNumbers(t *testing.T) {
	r := newRig(t)
	for number, want := range map[string]string{
		"1.5": "1.5", "0.1": "0.1", "1e15": "1000000000000000", "1e20": "1e+20", "1e22": "1e+22", "-0": "0", "1/0": "inf", "0/0": "-nan", "-(0/0)": "nan",
		"2^62": "4611686018427387904", "2^62 + 2^10": "4611686018427389000", "9e18": "9e+18", "2^63": "9223372036854776000",
		"3.0": "3", "1e-7": "1e-7", "12345678901234567": "12345678901234568",
	} {
		got := r.eval("redis.call('set', 'a', " + number + ") return redis.call('get', 'a')")
		r.want(number, cutAfter(got, " "), want)
	}
}

func TestScriptChannelsPutsKeysFirst(t *testing.T) {
	var p entry.Proposal
	for _, line := range []string{
		"EVAL publish 2 long-channel key payload x " + strings.Repeat("v", entry.MaxCountedName+1),
		"EVAL publish 0 key y",
		"EVAL publish -1 z",
		"EVAL publish 9 k",
		"EVAL silent 1 other",
	} {
		p.Commands = append(p.Commands, entry.Command{Args: bytes.Fields([]byte(line))})
	}
	got := bytes.Join(newRig(t).m.ScriptChannels([]entry.Proposal{p}), []byte(" "))
	if want := "k key long-channel x y z payload"; string(got) != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
