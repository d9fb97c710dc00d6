package server

import (
	"context"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/raftkv/raftkv/cluster/coldstore"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/server/conn"
)

// hungFiles blocks every read until resume is closed.
type hungFiles struct {
	fsm.ColdFiles
	resume chan struct{}
	reads  atomic.Int64
}

func (f *hungFiles) Read(ref fsm.ColdRef) ([]byte, error) {
	f.reads.Add(1)
	<-f.resume
	return f.ColdFiles.Read(ref)
}

// newHungServer returns a server whose key "cold" has 4,000 bytes, and cannot be read until resume is called.
func newHungServer(t *testing.T) (s *testServer, files *hungFiles, resume func()) {
	files = &hungFiles{ColdFiles: coldstore.New(t.TempDir()).NewFiles(), resume: make(chan struct{})}
	s = startTestServer(t, func(s *Server) {
		m := s.shared.Machine
		m.SetScratch(&fsm.Tiering{NewFiles: func() fsm.ColdFiles { return files }, Budget: 1, Fail: func(err error) { panic(err) }})
		s.work.Go(func() { m.Spiller().Run(s.shared.Stopping) })
	})
	resume = sync.OnceFunc(func() { close(files.resume) })
	t.Cleanup(resume)
	c := s.dial()
	c.roundTrip(inline("SET cold "+strings.Repeat("v", 4000)), "+OK\r\n")
	until(t, "the value is cold", func() bool { return s.fake.machine.TieringStats().Keys == 1 })
	return s, files, resume
}

// A client whose read hangs is disconnected. It may then write at another node, so its commands must not run later.
func TestStuckDiskReleasesClients(t *testing.T) {
	const script = `EVAL_RO "return redis.call('GET',ARGV[1])" 0 `
	for name, pipeline := range map[string]string{
		"read":        inline("GET cold"),
		"write":       inline("APPEND cold !", "SET late v"),
		"estimate":    inline("COPY cold late"),
		"transaction": inline("MULTI", "SET cold v", "SET late v", "EXEC"),
		"script":      inline(script+"cold", "SET late v"),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, files, resume := newHungServer(t)
			c := s.dial()
			c.roundTrip(inline(script+"missing"), "$-1\r\n") // a new script would go through the log
			c.send(pipeline)
			until(t, "the read hangs", func() bool { return files.reads.Load() > 0 })
			s.SetDiskStuck(true)
			c.expectEOF()
			s.SetDiskStuck(false)
			resume()
			until(t, "the sessions end", func() bool { return s.shared.Clients.Open() == 0 })
			s.dial().roundTrip(inline("EXISTS late", "STRLEN cold"), ":0\r\n:4000\r\n")
		})
	}
}

func TestStuckDiskRefusesData(t *testing.T) {
	t.Parallel()
	s, files, resume := newHungServer(t)
	here, there := net.Pipe()
	defer here.Close()
	http := conn.NewHTTPConn(there, s.shared.BufferBudget())
	s.SetDiskStuck(true)
	until(t, "the HTTP connection is closed", func() bool { return http.Context().Err() != nil })

	const down = "-CLUSTERDOWN The cluster has no leader: the disk of this node does not respond\r\n"
	c := s.dial()
	for _, tt := range []struct{ send, want string }{
		{inline("GET cold", "PING", "APPEND cold !"), down + "+PONG\r\n" + down},
		{inline("MULTI", "GET cold", "EXEC"), "+OK\r\n+QUEUED\r\n" + down},
		{inline(`EVAL "return redis.call('GET','cold')" 0`), down},
		{inline("FT.SEARCH index *"), down},
		{inline("RAFT.READ LOCAL GET cold"), down},
		{inline("RAFT.TRANSFER"), "+OK\r\n"},
	} {
		c.roundTrip(tt.send, tt.want)
	}
	if _, err := s.NewLocal().Do(context.Background(), "default", []byte("GET"), []byte("cold")); err == nil {
		t.Error("a GET over HTTP was not refused")
	}
	s.fake.set(func(f *fake) { f.leader, f.self = node2, false })
	c.send(inline("GET cold"))
	c.readUntil(node2.RESP + "\r\n")
	if n := files.reads.Load(); n != 0 {
		t.Errorf("%d reads have reached the disk, want 0", n)
	}

	resume()
	s.SetDiskStuck(false)
	s.fake.set(func(f *fake) { f.leader, f.self = node1, true })
	c.roundTrip(inline("APPEND cold !"), ":4001\r\n")
}
