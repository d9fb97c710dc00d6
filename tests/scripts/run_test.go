package scripts

import (
	"errors"
	"flag"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/internal/script"
)

var rewrite = flag.Bool("rewrite", false, "record the replies of the real Redis in the scripts")

func TestMain(m *testing.M) { os.Exit(proc.Main(m)) }

// corpus reads all scripts, sorted by path.
func corpus(tb testing.TB) []*script.Script {
	tb.Helper()
	var all []*script.Script
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || filepath.Ext(path) != ".txt" || strings.HasPrefix(path, "golden") {
			return err
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		s, err := script.Parse(path, string(text))
		all = append(all, s)
		return err
	})
	if err != nil {
		tb.Fatal(err)
	}
	if len(all) == 0 {
		tb.Fatal("no scripts")
	}
	return all
}

// client is one connection of a script.
type client interface {
	// Do sends a command and returns its reply. The RESP version persists for later commands.
	Do(proto int, args []string) (resp.Value, error)
	Close()
}

// target is a server on which scripts run.
type target interface {
	// open connects a client. For the first client of a script the databases are empty.
	open() (client, error)
	script.Server
	// between is called before each step, unless a client is in a transaction.
	between(t *testing.T, st *script.Step)
	// leaderChanged reports whether reply is a rejection caused by a leader change that between did
	// not make. If so, the script restarts.
	leaderChanged(reply string) bool
}

// noFaults is embedded by targets that do nothing between steps.
type noFaults struct{}

func (noFaults) between(*testing.T, *script.Step) {}

func (noFaults) leaderChanged(string) bool { return false }

// Orderly is true only for the real Redis.
func (noFaults) Orderly() bool { return false }

// session is a running script.
type session struct {
	t       *testing.T
	target  target
	clients map[string]client
	proto   map[string]int
	held    map[string]bool // clients in a transaction or with watched keys
}

// run plays a script and compares or records the replies. It restarts the script after an unplanned
// leader change, but only a few times, because unstable leadership is itself a failure.
//
// A @timed script also restarts after any difference, because a stall between steps changes its
// replies. TestMachine and TestTimedScripts allow those scripts only one attempt.
func run(t *testing.T, target target, s *script.Script) {
	t.Helper()
	left, deadline := 3, time.Now().Add(proc.Timeout)
	again := func(reply string) bool {
		if left > 0 && target.leaderChanged(reply) {
			left--
			return true
		}
		return s.Has("timed") && !*rewrite && time.Now().Before(deadline)
	}
	for !play(t, target, s, again) {
		t.Log("the script begins again")
	}
}

// retryPolicy reports whether a script restarts after an unexpected reply.
type retryPolicy func(reply string) bool

func never(string) bool { return false }

// play runs the script once. done is false if the script must restart.
func play(t *testing.T, target target, s *script.Script, again retryPolicy) (done bool) {
	t.Helper()
	if s.Has("live") {
		return playLive(t, target, s, again)
	}
	x := &session{t: t, target: target, clients: map[string]client{}, proto: map[string]int{}, held: map[string]bool{}}
	defer func() {
		for _, c := range x.clients {
			c.Close()
		}
	}()
	if v, err := x.do("a", []string{"FLUSHALL"}); err == nil && v.Err() != nil && again(resp.FormatCLI(v)) {
		return false
	} else if err != nil || v.Err() != nil {
		t.Fatalf("FLUSHALL: %v, %v", resp.FormatCLI(v), err)
	}
	for _, st := range s.Steps() {
		if len(x.held) == 0 {
			target.between(t, st)
		}
		if !checkReply(t, s, st, x.step(st), again) {
			return false
		}
		if t.Failed() && len(x.held) > 0 {
			t.FailNow() // later steps of the transaction would only repeat the failure
		}
	}
	return true
}

// checkReply compares or records a step's reply. It returns false if the script must restart.
func checkReply(t *testing.T, s *script.Script, st *script.Step, got string, again retryPolicy) bool {
	t.Helper()
	switch {
	case st.Matches(got):
	case again(got):
		return false
	case *rewrite && st.Pattern == nil && !st.Until:
		st.Reply = got
	default:
		t.Errorf("%s:%d: %s\ngot:\n%s\nwant:\n%s", s.Path, st.Line, st.Command, got, st.Reply)
	}
	return true
}

// playLive is play for live scripts.
func playLive(t *testing.T, target target, s *script.Script, again retryPolicy) (done bool) {
	t.Helper()
	d, err := script.Player{Server: target, Record: *rewrite}.Play(s)
	switch {
	case err != nil:
		t.Fatalf("%s: %v", s.Path, err)
	case d == nil:
	case again(d.Got):
		return false
	default:
		t.Errorf("%s: %s", s.Path, d)
	}
	return true
}

// step runs one step and returns its reply in redis-cli format.
func (x *session) step(st *script.Step) string {
	x.t.Helper()
	if st.Proto != 0 {
		x.proto[st.Client] = st.Proto
	}
	show := func() string {
		v, err := x.do(st.Client, st.Args)
		if err != nil {
			x.t.Fatalf("line %d: %s: %v", st.Line, st.Command, err)
		}
		x.hold(st, v)
		return st.Show(v)
	}
	reply := show()
	if st.Until {
		_ = proc.Poll(proc.Timeout, func() error { // run reports the mismatch
			if !st.Matches(reply) {
				reply = show()
			}
			if st.Matches(reply) {
				return nil
			}
			return errors.New(reply)
		})
	}
	return reply
}

// hold tracks which clients would lose a transaction in a leader change.
func (x *session) hold(st *script.Step, v resp.Value) {
	switch strings.ToUpper(st.Args[0]) {
	case "MULTI", "WATCH":
		x.held[st.Client] = true
	case "EXEC", "DISCARD", "RESET", "UNWATCH":
		if v.Kind != resp.KindSimple || string(v.Str) != "QUEUED" {
			delete(x.held, st.Client)
		}
	}
}

func (x *session) do(name string, args []string) (resp.Value, error) {
	c := x.clients[name]
	if c == nil {
		var err error
		if c, err = x.target.open(); err != nil {
			return resp.Value{}, err
		}
		x.clients[name] = c
	}
	return c.Do(max(x.proto[name], 2), args)
}
