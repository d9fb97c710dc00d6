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

// TestEval compares replies with those of Redis 7.2. SHA stands for the script's hash.
func TestEval(t *testing.T) {
	r := newRig(t)
	r.do("SET s abc")
	for _, tt := range []struct{ script, want string }{
		{"return 1", ":1"},
		{"return {KEYS[1], ARGV[1], #KEYS, #ARGV}", "*4 $1 k $1 a :1 :1"},
		{"return redis.call('set', KEYS[1], ARGV[1])", "+OK"},
		{"return redis.call('get', KEYS[1])", "$1 a"},
		{"return redis.call('get')", "-ERR Wrong number of args calling Redis command from script script: SHA, on @user_script:1."},
		{"return redis.call('foo')", "-ERR Unknown Redis command called from script script: SHA, on @user_script:1."},
		{"return redis.pcall('foo')", "-ERR Unknown Redis command called from script"},
		{"return redis.call()", "-ERR Please specify at least one argument for this redis lib call script: SHA, on @user_script:1."},
		{"return redis.call({})", "-ERR Lua redis lib command arguments must be strings or integers script: SHA, on @user_script:1."},
		{"return redis.call('eval', 'x', 0)", "-ERR This Redis command is not allowed from script script: SHA, on @user_script:1."},
		{"return redis.call('subscribe', 'x')", "-ERR This Redis command is not allowed from script script: SHA, on @user_script:1."},
		{"return redis.call('object', 'foo')", "-ERR Unknown Redis command called from script script: SHA, on @user_script:1."},
		{"return redis.call('object')", "-ERR Wrong number of args calling Redis command from script script: SHA, on @user_script:1."},
		{"return redis.call('incr', 's')", "-ERR value is not an integer or out of range script: SHA, on @user_script:1."},
		{"return redis.pcall('incr', 's')", "-ERR value is not an integer or out of range"},
		{"local x = redis.pcall('incr', 's') return {type(x), x.err, x.source, x.line}", "*2 $5 table $43 ERR value is not an integer or out of range"},
		{"error('boom')", "-ERR user_script:1: boom script: SHA, on @user_script:1."},
		{"error({err='MY boom'})", "-MY boom script: SHA, on @user_script:1."},
		{"error()", "-ERR nil script: SHA, on @user_script:1."},
		{"error(true)", "-ERR true script: SHA, on @user_script:1."},
		{"error(12)", "-ERR user_script:1: 12 script: SHA, on @user_script:1."},
		{"error('x', 0)", "-ERR x script: SHA, on @user_script:1."},
		{"error({})", "-ERR unknown error script: SHA, on @user_script:1."},
		{"return {ok='a\\0b'}", "+a"},
		{"return redis.error_reply('x a\\0b')", "-x a"},
		{"return redis.pcall('get', false).ignore_error_stats_update", "$-1"},
		{"redis.setresp(3) return #redis.call('mget', 'no1', 'no2', 's')", ":0"},
		{"return x", "-ERR user_script:1: Script attempted to access nonexistent global variable 'x' script: SHA, on @user_script:1."},
		{"x = 1", "-ERR user_script:1: Attempt to modify a readonly table script: SHA, on @user_script:1."},
		{"redis.foo = 1", "-ERR user_script:1: Attempt to modify a readonly table script: SHA, on @user_script:1."},
		{"return (", "-ERR Error compiling script (new function): user_script:1: unexpected symbol near '<eof>'"},
		{"return {err='abc'}", "-abc"},
		{"return {err='ERR abc\\r\\nd'}", "-ERR abc  d"},
		{"return {err='a', ok='x'}", "-a"},
		{"return {err=5}", "*0"},
		{"return redis.error_reply('abc')", "-ERR abc"},
		{"return redis.error_reply('-My Err')", "-My Err"},
		{"return redis.error_reply('')", "-ERR "},
		{"return redis.error_reply(1)", "-ERR wrong number or type of arguments"},
		{"return redis.status_reply('a b')", "+a b"},
		{"return redis.status_reply()", "-ERR wrong number or type of arguments"},
		{"return redis.sha1hex('')", "$40 da39a3ee5e6b4b0d3255bfef95601890afd80709"},
		{"return redis.sha1hex(1.5)", "$40 aa8f289ebe6d4db1b4a1038b8931ec8c2b5399fb"},
		{"return redis.sha1hex()", "-ERR wrong number of arguments script: SHA, on @user_script:1."},
		{"return redis.log(1)", "-ERR redis.log() requires two arguments or more. script: SHA, on @user_script:1."},
		{"return redis.log('x', 'y')", "-ERR First argument must be a number (log level). script: SHA, on @user_script:1."},
		{"return redis.log(7, 'y')", "-ERR Invalid log level. script: SHA, on @user_script:1."},
		{"return redis.log(3, 'y')", "$-1"},
		{"return redis.setresp(4)", "-ERR RESP version must be 2 or 3. script: SHA, on @user_script:1."},
		{"return redis.setresp()", "-ERR redis.setresp() requires one argument. script: SHA, on @user_script:1."},
		{"return redis.replicate_commands()", ":1"},
		{"return redis.set_repl(1)", "$-1"},
		{"return redis.set_repl(9)", "-ERR Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE. script: SHA, on @user_script:1."},
		{"return {redis.REPL_NONE, redis.REPL_AOF, redis.REPL_SLAVE, redis.REPL_REPLICA, redis.REPL_ALL, redis.LOG_WARNING}", "*6 :0 :1 :2 :2 :3 :3"},
		{"return {redis.REDIS_VERSION, redis.REDIS_VERSION_NUM}", "*2 $5 7.4.7 :459783"},
		{"return redis.breakpoint()", "$-1"},
		{"return redis.acl_check_cmd('get', 'a')", ":1"},
		{"return redis.acl_check_cmd('foo', 'a')", "-ERR Invalid command passed to redis.acl_check_cmd() script: SHA, on @user_script:1."},
		{"return redis.foo", "$-1"},
		{"return 3.99", ":3"},
		{"return 1e20", ":-9223372036854775808"},
		{"return 0/0", ":-9223372036854775808"},
		{"return {1, 2.7, 'a', false, true, {3}, nil, 4}", "*6 :1 :2 $1 a $-1 :1 *1 :3"},
		{"return {double=3.5}", "$3 3.5"},
		{"return {map={a=1}}", "*2 $1 a :1"},
		{"return {set={a=1}}", "*1 $1 a"},
		{"return {verbatim_string={format='txt', string='abc'}}", "$3 abc"},
		{"return {big_number='12\\r34'}", "$5 12 34"},
		{"return type", "$-1"},
		{"redis.setresp(3) return {false, true}", "*2 :0 :1"},
		{"redis.setresp(3) local d = redis.call('zscore', 'z', 'a') return type(d)", "$3 nil"},
		{"redis.call('hset', 'h', 'a', 1, '1e2', 1, '9223372036854775808', 1, 14, 1, 4, 1) redis.setresp(3) return (next(redis.call('hgetall', 'h').map))", "$19 9223372036854775808"},
		{"redis.call('setrange', 'long', 200000, 'x') return redis.pcall('lcs', 'long', 'long')", "-" + string(resp.ErrLCSMemory)},
		{"return redis.call('ping')", "+PONG"},
		{"return redis.call('echo', 'x')", "$1 x"},
		{"redis.call('select', 1) redis.call('set', 'a', 1) redis.call('select', 0) return redis.call('exists', 'a')", ":0"},
		{"return redis.call('blpop', 'nolist', 0)", "$-1"},
		{"redis.call('sadd', 'set', 'b', 'c', 'a') return redis.call('sort', 'set', 'by', 'nosort')", "*3 $1 a $1 b $1 c"},
		{"return next(redis.pcall('get', false))", "$3 err"},
		{`return redis.error_reply('a\0b')`, "-ERR a"},
		{`return {ok = 'a\0b'}`, "+a"},
		{"redis.setresp(3) redis.call('set', 'v', 1) return #redis.call('mget', 'no', 'no', 'v')", ":0"},
		{"return redis.call('xread', 'block', 0, 'streams', 'x', '$')", "$-1"},
		{"return redis.call('publish', 'a', 'b')", ":0"},
		{"#!lua\nreturn x.y", "-ERR user_script:2: Script attempted to access nonexistent global variable 'x' script: SHA, on @user_script:2."},
		{"#!lua flags=no-writes\nreturn redis.call('set', 'a', 1)", "-ERR Write commands are not allowed from read-only scripts. script: SHA, on @user_script:2."},
		{"#!lua flags=foo\nreturn 1", "-ERR Unexpected flag in script shebang: foo"},
		{"#!lua name=foo\nreturn 1", "-ERR Unknown lua shebang option: name=foo"},
		{"#!lua", "-ERR Invalid script shebang"},
		{"#!js\nx", "-ERR Unexpected engine in script shebang: #!js"},
		{"#!lua flags=\nreturn 1", ":1"},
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
