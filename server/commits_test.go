package server

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/catalog"
	"github.com/raftkv/raftkv/server/session"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// endsBatch lists the commands that need a commit of the writes before them, by reason. A name covers the subcommands
// of a container, and a name with a space is one of the variants below.
var endsBatch = map[string][]string{
	"It reports the effects of the earlier commands, and must not see those of later ones.": {
		"acl|log", "client|list", "cluster|countkeysinslot", "cluster|getkeysinslot", "cluster|shards", "clusterscan", "hotkeys|get", "info",
		"latency", "raft.audit", "raft.doctor", "raft.inspect", "raft.node", "raft.slowlog", "raft.status", "role", "slowlog|get", "slowlog|len", "watch",
		"object of the written key",
	},
	"It reads an index or its definition, which the earlier commands may change.": {
		"ft.aggregate", "ft.cursor", "ft.explain", "ft.explaincli", "ft.hybrid", "ft.info", "ft.profile", "ft.search", "ft.spellcheck", "ft.tagvals",
	},
	"It is checked against the indexes and the memory that the earlier commands leave.":                 {"ft._alterifnx", "ft._createifnx", "ft.alter", "ft.create"},
	"It copies the data, including the earlier writes.":                                                 {"bgsave", "psync", "raft.backup", "raft.snapshot", "save", "sync"},
	"Its reply must lie between the log times of the commands around it, which XADD and EXPIRE reveal.": {"time"},
	"It waits for the earlier writes to reach other places.":                                            {"raft.waitexport", "wait", "waitaof"},
	"It may wait long, so the earlier replies are sent first.": {
		"acl|save", "blpop without data", "config|get of a shared value", "ft.config|get", "raft.group|list", "raft.promote|groups", "raft.promote|state",
		"raft.token|list",
	},
	"It decides which of the connection's commands are recorded, or cause messages to it.": {
		"client|tracking", "config|resetstat", "hotkeys|reset", "hotkeys|start", "hotkeys|stop", "monitor", "psubscribe", "punsubscribe", "slowlog|reset",
		"ssubscribe", "subscribe", "sunsubscribe", "unsubscribe",
	},
	"A batch has one user, one read level and one way of routing, which it may change.": {
		"auth", "client|capa", "hello with AUTH", "raft.level", "raft.read", "reset",
	},
	"It changes other clients, the node or the cluster, and must not do so before the earlier commands.": {
		"acl|deluser", "acl|load", "acl|setuser", "client|kill", "client|pause", "client|unblock", "client|unpause", "config|set", "ft.config|set", "quit",
		"raft.demote", "raft.group", "raft.join", "raft.leave", "raft.promote", "raft.rebuild", "raft.rotatesecret", "raft.token", "raft.transfer", "raft.upgrade",
		"sentinel|failover", "shutdown",
	},
	"Its session commands take effect only if it succeeds, and the next command depends on them.": {"exec with SELECT"},
	"A script may publish while it is applied, which is before the batch's messages are sent.":    {"eval after PUBLISH"},
	"A session command runs at once, so it must know that the command before it has not blocked.": {"ping after BLPOP"},
	"In a log entry, it would stop all other writers while it runs.":                              {"bitcount of a long string"},
}

// variants are calls that are scheduled differently from the shortest call of their command.
var variants = map[string][]string{
	"xread with BLOCK":             {"XREAD COUNT 1 BLOCK 0 STREAMS stream 0"},
	"xreadgroup with BLOCK":        {"XREADGROUP GROUP 1 1 COUNT 1 BLOCK 0 STREAMS stream >"},
	"blpop without data":           {"BLPOP none 0.001"},
	"hello with AUTH":              {"HELLO 2 AUTH default any"},
	"config|get of a shared value": {"CONFIG GET maxmemory"},
	"restore with IDLETIME":        {"RESTORE key 0 payload IDLETIME 1"},
	"object of the written key":    {"OBJECT IDLETIME written"},
	"bitcount of a long string":    {"BITCOUNT long"},
	"exec with writes":             {"MULTI", "SET key v", "EXEC"},
	"exec with PUBLISH":            {"MULTI", "SET key v", "PUBLISH c m", "EXEC"},
	"exec with SELECT":             {"MULTI", "SELECT 0", "EXEC"},
	"eval after PUBLISH":           {"PUBLISH c m", "EVAL return 0"},
	"ping after BLPOP":             {"BLPOP list 0", "PING"},
}

// TestCommandsShareCommits counts the commits of a pipeline in which each declared command alternates with SET.
func TestCommandsShareCommits(t *testing.T) {
	const pairs = 20
	s := newServerWithStubs(t)
	calls := maps.Clone(variants)
	for _, c := range s.Commands() {
		addShortestCalls(calls, &c)
	}
	listed := map[string]bool{} // whether the entry was needed
	for _, names := range endsBatch {
		for _, name := range names {
			listed[name] = false
		}
	}
	for _, name := range slices.Sorted(maps.Keys(calls)) {
		setup := ""
		if c := s.shared.Catalog.Find(bytes.Fields([]byte(calls[name][0]))); variants[name] != nil || c.Flags&spec.Blocking != 0 || catalog.RunsScript(c) {
			setup = testData
		}
		if name == "bitcount of a long string" {
			setup = "SETRANGE long 30000000 x\r\n"
		}
		commits := s.countCommits(t, setup, calls[name], pairs)
		entry := name
		if _, ok := listed[entry]; !ok && variants[name] == nil {
			entry, _, _ = strings.Cut(name, "|")
		}
		_, isListed := listed[entry]
		switch many := commits > 2*pairs/10; {
		case many && isListed:
			listed[entry] = true
		case many:
			t.Errorf("%s: %d commits for %d pairs: let it join the batch, or list it in endsBatch", name, commits, pairs)
		case isListed && entry == name:
			t.Errorf("%s: only %d commits: remove it from endsBatch", name, commits)
		}
	}
	for name, needed := range listed {
		if !needed {
			t.Errorf("endsBatch lists %s, which does not end a batch", name)
		}
	}
}

const errStub resp.Error = "ERR the handler has been replaced"

// newServerWithStubs returns a server on which the session commands that always end a batch do nothing else. Many of them
// would end the connection or change the node.
func newServerWithStubs(t *testing.T) *testServer {
	var stub func(list []session.Command) []session.Command
	stub = func(list []session.Command) []session.Command {
		for i := range list {
			if c := &list[i]; c.Run != nil && !c.Early && c.Message == nil {
				c.Run = func(*session.Session, [][]byte, *resp.Writer) error { return errStub }
			}
			stub(list[i].Sub)
		}
		return list
	}
	s := startTestServer(t, func(s *Server) { s.shared.Declare(stub(s.sessionCommands())) })
	s.commit(system.ClusterInit("test"), system.ClusterVersion(feature.Newest))
	return s
}

// scriptSHA is the SHA-1 of the script "return".
const scriptSHA = "63143b6f8007b98c53ca2149822777b3566f9241"

// testData gives each blocking command data, and each script command a script.
var testData = "FLUSHDB\r\nSCRIPT LOAD return\r\n" +
	respclient.Encode("FUNCTION", "LOAD", "REPLACE", "#!lua name=l\nredis.register_function{function_name='f',callback=function()end,flags={'no-writes'}}") +
	respclient.Encode("EVAL", "for i=1,100 do redis.call('RPUSH','list',i) redis.call('ZADD','sorted-set',i,i) redis.call('XADD','stream',i,'f','v') end", "0") +
	"XGROUP CREATE stream 1 0\r\n"

// countCommits returns the log entries that a pipeline takes in which lines alternate with SET. It runs lines once before,
// so that the server knows what their scripts cost.
func (s *testServer) countCommits(t *testing.T, setup string, lines []string, pairs int) (commits int) {
	c := s.dialPipe()
	defer c.conn.Close()
	replies := bufio.NewReader(c.conn)
	run := func(commands string) string {
		sent := make(chan error, 1)
		_ = c.conn.SetDeadline(time.Now().Add(waitLimit(t)))
		go func() {
			_, err := io.WriteString(c.conn, commands+"DISCARD\r\nCLIENT REPLY ON\r\nECHO finished\r\n")
			sent <- err
		}()
		var all strings.Builder
		for !strings.HasSuffix(all.String(), "\nfinished\r\n") {
			line, err := replies.ReadString('\n')
			if all.WriteString(line); err != nil {
				t.Fatalf("%q: %v", lines, err)
			}
		}
		if err := <-sent; err != nil {
			t.Fatalf("%q: %v", lines, err)
		}
		return all.String()
	}
	run(setup)
	call := strings.Join(lines, "\r\n") + "\r\n"
	if got := run(call); strings.HasPrefix(got, "-ERR wrong number of arguments") || strings.HasPrefix(got, "-ERR unknown") {
		t.Errorf("%q is not a valid call: %q", lines, got)
	}
	attempts := 1
	if catalog.RunsScript(s.shared.Catalog.Find(bytes.Fields([]byte(lines[0])))) {
		attempts = 20 // a busy machine can make a script look slow for some runs
	}
	for ; attempts > 0 && commits != 1; attempts-- {
		s.fake.takeSizes()
		run(strings.Repeat("SET written v\r\n"+call, pairs))
		commits = len(s.fake.takeSizes())
	}
	return commits
}

// addShortestCalls adds a call with only the required arguments for c and each of its subcommands.
func addShortestCalls(calls map[string][]string, c *spec.Command) {
	for i := range c.Subcommands {
		addShortestCalls(calls, &c.Subcommands[i])
	}
	words := appendRequired(strings.Split(c.FullName(), "|"), c, c.Arguments())
	for len(c.Subcommands) == 0 && !c.Accepts(len(words)) && len(words) < 20 {
		words = append(words, "1")
	}
	if c.Accepts(len(words)) {
		calls[c.FullName()] = []string{strings.Join(words, " ")}
	}
}

func appendRequired(words []string, c *spec.Command, args []spec.Argument) []string {
	values := map[string]string{"script": "return", "sha1": scriptSHA, "function": "f", "command": "GET key"}
	for _, a := range args {
		if a.Optional {
			continue
		}
		if a.Token != "" {
			words = append(words, a.Token)
		}
		switch {
		case a.Type == spec.PureToken:
		case a.Type == spec.Block:
			words = appendRequired(words, c, a.Arguments)
		case a.Type == spec.OneOf:
			words = appendRequired(words, c, a.Arguments[:1])
		case a.Type == spec.Key:
			words = append(words, fmt.Sprint(c.Group))
		case values[a.Name] != "":
			words = append(words, strings.Fields(values[a.Name])...)
		case a.Name == "numkeys" && c.Group == spec.Scripting:
			words = append(words, "0")
		default:
			words = append(words, "1")
		}
	}
	return words
}

// A read-only script is logged only if it is known to be quick, and it still may not write.
func TestQuickReadOnlyScriptIsLogged(t *testing.T) {
	s := newServerAt(t, feature.Newest)
	c := s.dialPipe()
	script := func(text string) string { return respclient.Encode("EVAL_RO", text, "0") }
	quick, slow := script("return {redis.call('GET','n'), redis.pcall('DEL','n').err and 1}"), script("for i=1,2e6 do end")
	c.roundTrip(slow, "$-1\r\n")
	var sizes [][]int
	until(t, "the script to share an entry", func() bool { // a busy machine may make it look slow
		c.roundTrip("SET n 1\r\n"+quick+"INCR n\r\n"+quick, "+OK\r\n*2\r\n$1\r\n1\r\n:1\r\n:2\r\n*2\r\n$1\r\n2\r\n:1\r\n")
		sizes = s.fake.takeSizes()
		return len(sizes) == 1
	})
	c.roundTrip("SET n 1\r\n"+slow+"INCR n\r\n", "+OK\r\n$-1\r\n:2\r\n")
	if sizes = s.fake.takeSizes(); !slices.EqualFunc(sizes, [][]int{{1}, {1}}, slices.Equal) {
		t.Errorf("got proposals of %v commands, want only the two writes", sizes)
	}
}
