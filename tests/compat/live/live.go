package live

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/tests/internal/script"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// Options configures Run.
type Options struct {
	Redis    *realredis.Server
	Ours     script.Server
	Scripts  int       // how many to play
	Seed     uint64    // determines the scripts
	MaxDiffs int       // stop after this many scripts differ
	Out      io.Writer // where differences are printed
}

// Result summarizes a run.
type Result struct {
	Scripts, Commands int // totals played
	Waited            int // times a client blocked
	Received          int // deliveries after a command's immediate reply
	Differing         int // scripts that differed
}

// Summary formats the result.
func (r *Result) Summary() string {
	text := fmt.Sprintf("%d commands of several clients in %d scripts; %d had to wait, and %d replies and messages came later\n",
		r.Commands, r.Scripts, r.Waited, r.Received)
	if r.Differing > 0 {
		return text + fmt.Sprintf("DIFFERENT: %d scripts\n", r.Differing)
	}
	return text + "no difference\n"
}

// redis adapts a real Redis to package script.
type redis struct{ *realredis.Server }

func (r redis) Dial(string) (*script.Conn, error) { return script.Dial("unix", r.Socket) }

func (redis) Orderly() bool { return true }

// Run plays random scripts and prints a minimized form of each script that differs.
func Run(o Options) (*Result, error) {
	r := &Result{}
	for n := range uint64(o.Scripts) {
		lines, err := o.settle(makeLines(o.Seed, n))
		if err != nil {
			return nil, fmt.Errorf("seed %d, script %d: %w", o.Seed, n, err)
		}
		s, d, err := o.play(lines, 0)
		if err != nil {
			return nil, fmt.Errorf("seed %d, script %d: %w\n%s", o.Seed, n, err, strings.Join(lines, "\n"))
		}
		r.count(s)
		if d == nil {
			continue
		}
		if s, d, err = o.shorten(lines, s, d); err != nil {
			return nil, err
		}
		fmt.Fprintf(o.Out, "# seed %d, script %d. The replies are Redis's.\n%s\n# Ours differs %s\n\n",
			o.Seed, n, s.Format(), strings.ReplaceAll(d.String(), "\n", "\n# "))
		if r.Differing++; r.Differing == o.MaxDiffs {
			break
		}
	}
	return r, nil
}

func (r *Result) count(s *script.Script) {
	r.Scripts++
	for _, st := range s.Steps() {
		if st.Receive {
			r.Received++
			continue
		}
		r.Commands++
		if st.Reply == script.Waits {
			r.Waited++
		}
	}
}

// play records a script from Redis and replays it on our node, waiting up to timeout for each
// expected reply.
func (o *Options) play(lines []string, timeout time.Duration) (*script.Script, *script.Difference, error) {
	s, err := o.record(lines)
	if err != nil {
		return nil, nil, err
	}
	d, err := script.Player{Server: o.Ours, Timeout: timeout}.Play(s)
	return s, d, err
}

func (o *Options) record(lines []string) (*script.Script, error) {
	s, err := script.Parse("made", "# @live\n\n"+strings.Join(lines, "\n\n")+"\n")
	if err != nil {
		return nil, err
	}
	if d, err := (script.Player{Server: redis{o.Redis}, Record: true}).Play(s); err != nil || d != nil {
		return nil, fmt.Errorf("the real Redis: %v, %w", d, err)
	}
	return script.Parse("recorded", string(s.Format())) // reparse to get line numbers
}

// settle records a script and removes commands until at most one client sends commands while
// blocked. The order in which two unblocked clients resume is unspecified, as is whether an
// unblocked client subscribes before the transaction that woke it publishes.
func (o *Options) settle(lines []string) ([]string, error) {
	for {
		s, err := o.record(lines)
		if err != nil {
			return nil, err
		}
		kept, waits := lines[:0:0], map[string]bool{}
		for _, st := range s.Steps() {
			switch {
			case !st.Receive && waits[st.Client] && (st.Client != names[1] || strings.Contains(st.Command, "SUBSCRIBE")):
				continue
			case !st.Receive:
				kept = append(kept, st.Command)
				waits[st.Client] = waits[st.Client] || st.Reply == script.Waits
			case !strings.HasPrefix(st.Reply, "1> "): // a push does not unblock the client
				waits[st.Client] = false
			}
		}
		if kept = tidy(withoutWoken(kept, s)); len(kept) == len(lines) {
			return lines, nil
		}
		lines = kept
	}
}

// withoutWoken removes an XREAD that fails with WRONGTYPE without a new entry. Redis retries the
// read on any event on one of its streams and then notices that another key changed type. RaftKV
// stays blocked until an entry arrives.
func withoutWoken(lines []string, s *script.Script) []string {
	waits, last := map[string]string{}, ""
	for _, st := range s.Steps() {
		switch {
		case !st.Receive:
			if last = st.Command; st.Reply == script.Waits {
				waits[st.Client] = last
			}
		case strings.Contains(st.Reply, "WRONGTYPE") && strings.Contains(waits[st.Client], "XREAD ") && !strings.Contains(last, "XADD "):
			return slices.DeleteFunc(lines, func(line string) bool { return line == waits[st.Client] })
		}
	}
	return lines
}

// shorten removes commands as long as some difference remains.
func (o *Options) shorten(lines []string, s *script.Script, d *script.Difference) (*script.Script, *script.Difference, error) {
	for size := len(lines) / 2; size > 0; size /= 2 {
		for at := 0; at+size <= len(lines); {
			fewer := tidy(slices.Delete(slices.Clone(lines), at, at+size))
			s2, d2, err := o.play(fewer, time.Second)
			switch {
			case err != nil:
				return nil, nil, err
			case d2 == nil:
				at += size
			default:
				lines, s, d = fewer, s2, d2
			}
		}
	}
	return s, d, nil
}

// tidy removes commands with Valkey-specific replies: nested MULTI, and UNSUBSCRIBE without a
// subscription.
func tidy(lines []string) (kept []string) {
	inside, listens := map[string]bool{}, map[string]map[string]bool{}
	for _, line := range lines {
		name, command, _ := strings.Cut(line, "> ")
		words := strings.Fields(strings.TrimPrefix(command, "!3 "))
		if listens[name] == nil {
			listens[name] = map[string]bool{}
		}
		switch verb := words[0]; {
		case verb == "MULTI" && inside[name]:
			continue
		case verb == "MULTI":
			inside[name] = true
		case verb == "EXEC", verb == "DISCARD":
			inside[name] = false
		case strings.HasSuffix(verb, "UNSUBSCRIBE"):
			if len(listens[name]) == 0 {
				continue
			}
			delete(listens[name], strings.Replace(verb, "UNSUB", "SUB", 1)+words[1])
		case strings.HasSuffix(verb, "SUBSCRIBE"):
			listens[name][verb+words[1]] = true
		case verb == "CLIENT" && words[1] == "KILL":
			delete(listens, strings.Trim(words[3], "{}"))
		}
		kept = append(kept, line)
	}
	return kept
}
