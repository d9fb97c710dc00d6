package events

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

type rig struct {
	*Timeline
	m *fsm.Machine
}

func newRig(t *testing.T) rig {
	m, err := fsm.Bootstrap("c1", system.Member{ID: "a"})
	if err != nil {
		t.Fatal(err)
	}
	return rig{New(Node{ID: "a", Machine: m, Barrier: func(context.Context) (int64, error) { return 0, nil }}), m}
}

func (r rig) apply(p entry.Proposal) {
	at := fsm.Position{Index: r.m.Applied().Index + 1, Term: 1}
	r.m.Apply(at, &entry.Batch{Version: feature.Newest, Now: 1000, Proposals: []entry.Proposal{p}}, nil)
}

func (r rig) system(c entry.Command) {
	r.apply(entry.Proposal{System: true, Commands: []entry.Command{c}})
}

func (r rig) run(line string) {
	r.apply(entry.Proposal{DB: 3, Commands: []entry.Command{{Args: words(line)}}})
}

func words(line string) [][]byte { return bytes.Split([]byte(line), []byte("|")) }

func (r rig) want(t *testing.T, want ...string) {
	t.Helper()
	var got []string
	for _, e := range r.List() {
		got = append(got, strings.TrimSpace(fmt.Sprintln(e.Index, e.Kind, e.Text, e.User, e.Address)))
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func (r rig) logged() string {
	var out bytes.Buffer
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	r.Run(ctx, slog.New(slog.NewTextHandler(&out, nil)))
	return out.String()
}

func TestDestructiveCommands(t *testing.T) {
	for line, want := range map[string][]string{
		"flushall":                      {"2 destructive FLUSHALL"},
		"FLUSHDB|ASYNC":                 {"2 destructive FLUSHDB of database 3"},
		"SWAPDB|0|1":                    {"2 destructive SWAPDB 0 1"},
		"EVAL|redis.call('flushall')|0": {"2 destructive FLUSHALL in a script"},
		"EVAL|return 'flushall'|0":      nil,
		"FLUSHALL|soon":                 nil,
		"SWAPDB|0|-1":                   nil,
		"SORT|k|STORE|other":            nil,
		"EVAL|redis.call('flushall') local s='x' while true do s=s..s end|0": nil, // rolled back
	} {
		t.Run(line, func(t *testing.T) {
			r := newRig(t)
			r.run(line)
			r.want(t, want...)
		})
	}
}

func TestDroppedDocumentsAreDestructive(t *testing.T) {
	const event = `3 destructive FT.DROPINDEX "i" DD`
	for line, want := range map[string][]string{
		"FT.DROPINDEX|i|DD":         {event},
		"FT.DROP|i":                 {event},
		"RAFT.DELDOCS|i|$rev|BEGIN": {event},
		"RAFT.DELDOCS|i|$rev|0":     nil,
		"FT.DROPINDEX|i":            nil,
		"FT.DROP|i|KEEPDOCS":        nil,
		"FT.DROPINDEX|none|DD":      nil,
	} {
		t.Run(line, func(t *testing.T) {
			r := newRig(t)
			r.apply(entry.Proposal{Commands: []entry.Command{{Args: words("FT.CREATE|i|SCHEMA|t|TAG")}}})
			line := strings.Replace(line, "$rev", fmt.Sprint(r.m.Catalog().Get("i").Revision()), 1)
			r.apply(entry.Proposal{Commands: []entry.Command{{Args: words(line)}}})
			r.want(t, want...)
		})
	}
}

func TestAttribute(t *testing.T) {
	r := newRig(t)
	r.run("FLUSHALL")
	r.run("FLUSHDB")
	r.run("FLUSHALL")
	c := Claim{Kind: Destructive, Subject: Command(words("FLUSHALL")), After: 2, User: "eve\nx", Address: "h:1"}
	if !r.Attribute(c) || r.Attribute(c) {
		t.Error("want exactly one match")
	}
	r.want(t, "2 destructive FLUSHALL", "3 destructive FLUSHDB of database 3", "4 destructive FLUSHALL eve\nx h:1")
	if got, want := r.logged(), `command=FLUSHALL index=4 user="eve\nx" address=h:1`; !strings.Contains(got, want) {
		t.Errorf("the log lacks %s:\n%s", want, got)
	}
}

func TestMembersAndUsers(t *testing.T) {
	r := newRig(t)
	hash := strings.Repeat("ab", 32)
	r.system(system.MemberSet(system.Member{ID: "b", Raft: "h:2", Learner: true}))
	err := r.ChangeMember(t.Context(), Claim{Subject: "b", User: "ops", Address: "h:1"}, func() error {
		r.system(system.MemberLeft("b"))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	r.system(system.UsersSet(0, system.UserChange{Name: "app", Rules: "on\n#" + hash + "\n+get"}))
	r.system(system.UsersSet(1, system.UserChange{Name: "app"}))
	r.want(t, "2 membership b added at h:2 as a learner", "3 membership b removed ops h:1", "4 acl user app set to on #(redacted) +get", "5 acl user app deleted")
	if got := r.logged(); strings.Contains(got, hash) || strings.Count(got, "\n") != 5 {
		t.Errorf("the log:\n%s", got)
	}
}

func TestClosedRaftPortIsNotAnAddress(t *testing.T) {
	r := newRig(t)
	r.system(system.MemberSet(system.Member{ID: "b", Raft: "h:2"}))
	r.system(system.MemberSet(system.Member{ID: "b", Raft: "127.0.0.1:0"}))
	r.want(t, "2 membership b added at h:2", "3 membership b runs without a Raft port")
}

func TestLimits(t *testing.T) {
	r := newRig(t)
	r.Add(Event{Kind: Election, Text: strings.Repeat("x", 10*maxText)})
	for range 3 * MaxPerKind {
		r.run("FLUSHDB")
	}
	all := r.List()
	if last := all[len(all)-1]; len(all) != MaxPerKind+1 || last.Kind != Election || len(last.Text) > 2*maxText {
		t.Errorf("got %d events, ending in %+v", len(all), last)
	}
	if got := r.logged(); strings.Count(got, "\n") != logBurst || !strings.Contains(got, "omitted-lines=") {
		t.Errorf("got %d log lines", strings.Count(got, "\n"))
	}
}

func TestReplayIsNotLogged(t *testing.T) {
	r := newRig(t)
	r.m.SuppressReplay(func(uint64) bool { return true })
	r.run("FLUSHALL")
	if r.want(t, "2 destructive FLUSHALL"); r.logged() != "" {
		t.Error("a replayed entry was logged")
	}
}
