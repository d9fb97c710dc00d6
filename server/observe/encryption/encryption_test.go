package encryption

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/server/backup/agefile"
	"github.com/raftkv/raftkv/server/backup/store"
)

var errDown = errors.New("connection refused")

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// members is a group of the node "a" and, if down is set, of "b", which does not answer.
type members struct {
	api.Queries
	handler api.QueryHandler
	down    bool
	sent    string
}

func (m *members) Handle(_ string, h api.QueryHandler) { m.handler = h }

func (m *members) AskAll(ctx context.Context, topic string, request []byte) []api.Answer {
	m.sent = topic + " " + string(request)
	body, err := m.handler(ctx, request)
	answers := []api.Answer{{Node: "a", Body: body, Err: err}}
	if m.down {
		answers = append(answers, api.Answer{Node: "b", Err: errDown})
	}
	return answers
}

// otherGroups answers every call with its text, or fails if that is empty.
type otherGroups string

func (otherGroups) Handle(string, api.GroupHandler) {}

func (g otherGroups) Call(_ context.Context, _, topic string, _ []byte) ([]byte, error) {
	if g == "" || topic != "keyusage.group" {
		return nil, errDown
	}
	return []byte(g), nil
}

// flakyStore counts the files that are opened, and fails if err is set.
type flakyStore struct {
	store.Dir
	opened atomic.Int64
	err    error
}

func (s *flakyStore) Open(ctx context.Context, name string) (io.ReadCloser, int64, error) {
	if s.opened.Add(1); s.err != nil {
		return nil, 0, s.err
	}
	return s.Dir.Open(ctx, name)
}

func newConfig(t *testing.T) Config {
	keys, err := keyring.Ephemeral()
	must(t, err)
	return Config{
		Keys: keys, Queries: &members{}, Groups: otherGroups(""),
		Shards:     func() *shard.State { return nil },
		Barrier:    func(context.Context) (int64, error) { return 0, nil },
		DataFiles:  func() (api.KeyReport, error) { return api.KeyReport{}, nil },
		OtherFiles: func() ([]string, error) { return nil, nil },
	}
}

func complete(t *testing.T, s *Service) Report {
	for began, maxAge := time.Now(), time.Duration(0); ; maxAge = time.Since(began) {
		if r := s.Report(t.Context(), maxAge); !r.Scanning {
			return r
		}
	}
}

func TestUncheckedIsNeverUnused(t *testing.T) {
	sharded := func() *shard.State {
		s := &shard.State{Self: shard.Home, Status: shard.Active}
		s.Groups = []shard.Group{{Name: shard.Home}, {Name: "g2"}}
		return s
	}
	dir := store.Dir{Path: t.TempDir()}
	must(t, dir.Put(t.Context(), "file", []byte("text")))
	for want, change := range map[string]func(*Config){
		"":                        func(*Config) {},
		"b did not answer":        func(c *Config) { c.Queries = &members{down: true} },
		"no leader confirms":      func(c *Config) { c.Barrier = func(context.Context) (int64, error) { return 0, errDown } },
		"group g2 did not answer": func(c *Config) { c.Shards = sharded },
		"group g3 was not asked":  func(c *Config) { c.Shards, c.Groups = sharded, otherGroups(`{"groups":["g3"]}`) },
		"g2/x: broken": func(c *Config) {
			c.Shards, c.Groups = sharded, otherGroups(`{"nodes":[{"name":"g2/x","unknown":["broken"]}]}`)
		},
		"group g2 is waiting": func(c *Config) {
			c.Shards = func() *shard.State { return &shard.State{Self: "g2", Status: shard.Waiting} }
		},
		"no such file":  func(c *Config) { c.Stores = []store.Store{store.Dir{Path: dir.Location("unmounted")}} },
		errDown.Error(): func(c *Config) { c.Stores = []store.Store{&flakyStore{Dir: dir, err: errDown}} },
		"cannot check dump.rdb": func(c *Config) {
			c.DataFiles = func() (api.KeyReport, error) {
				return api.KeyReport{Files: []api.KeyFile{{Path: "dump.rdb", Key: api.UnknownKey, Leftover: true}}}, nil
			}
		},
		"cannot check /data": func(c *Config) {
			c.DataDir, c.DataFiles = "/data", func() (api.KeyReport, error) { return api.KeyReport{}, errDown }
		},
	} {
		c := newConfig(t)
		change(&c)
		r, status := complete(t, New(c)), Unknown
		if want == "" {
			status = Unused
		}
		if got := r.Find("old").Status; got != status || !strings.Contains(fmt.Sprint(r.Unknown), want) {
			t.Errorf("got %s because of %q, want %s because of %q", got, r.Unknown, status, want)
		}
	}
}

func TestFilesAreCounted(t *testing.T) {
	ctx, c, dir := t.Context(), newConfig(t), &flakyStore{Dir: store.Dir{Path: t.TempDir()}}
	old, err := keyring.Ephemeral()
	must(t, err)
	for name, keys := range map[string]*keyring.Keyring{"1": old, "2": old, "3": c.Keys, "4": nil} {
		must(t, agefile.NewStore(dir, keys).Put(ctx, name, []byte("REDIS0011")))
	}
	must(t, dir.Put(ctx, "README", []byte("text")))
	c.Stores = []store.Store{dir}
	s := New(c)
	count := func(k Key) string {
		files := 0
		for _, u := range k.Uses {
			files += u.Files
		}
		return fmt.Sprint(k.Status, " ", files)
	}
	for _, want := range [][]string{{"active 1", "needed 2", "needed 1"}, {"active 1", "unused 0", "unused 0"}} {
		r := complete(t, s)
		if got := []string{count(r.Find(c.Keys.Primary())), count(r.Find(old.Primary())), count(r.Plaintext)}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
		must(t, dir.RemoveAll(ctx, []string{"1", "2", "4"}))
	}
	if got := dir.opened.Load(); got != 5 {
		t.Errorf("opened %d files, want each of 5 once", got)
	}
}

func TestSlowScanContinues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, scans := newConfig(t), 0
		c.DataFiles = func() (api.KeyReport, error) {
			scans++
			time.Sleep(time.Minute)
			return api.KeyReport{}, nil
		}
		s, began := New(c), time.Now()
		if r := s.Report(t.Context(), 0); !r.Scanning || r.Find("old").Status != Unknown {
			t.Errorf("during the scan: got %+v", r)
		}
		time.Sleep(time.Minute)
		if r := s.Report(t.Context(), time.Since(began)); r.Scanning || r.Find("old").Status != Unused || scans != 1 {
			t.Errorf("after %d scans: got %+v", scans, r)
		}
		if got, want := c.Queries.(*members).sent, "keyusage.node 61000000000"; got != want {
			t.Errorf("sent %q, want %q", got, want)
		}
	})
}
