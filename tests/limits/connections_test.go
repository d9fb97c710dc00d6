//go:build integration

package limits

import (
	"bufio"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// TestLimits runs many attacks against one cluster.
func TestLimits(t *testing.T) {
	parallelUnlessFull(t)
	testLimits(t, full())
}

func testLimits(t *testing.T, timed bool) {
	tg := start(t, "", timed)
	framing(t, tg)
	large(t, tg)
	readers(t, tg)
	memory(t, tg)
	overHTTP(t, tg)
}

// TestDescriptors connects more clients than there are file descriptors. Excess clients must get an
// error, and the reserve must suffice for Raft and the disk.
func TestDescriptors(t *testing.T) {
	parallelUnlessFull(t)
	testDescriptors(t, full())
}

func testDescriptors(t *testing.T, timed bool) {
	const descriptors = 1024
	tg := start(t, wrapper(t, descriptors), timed)
	tg.leader.AwaitLog(t, "maxclients has been reduced to")
	if n := logged(t, tg.leader, "maxclients has been reduced to"); n != 1 {
		t.Errorf("%d warnings of maxclients, want 1", n)
	}
	if got, err := tg.leader.Do("CONFIG", "SET", "maxclients", "5000"); err == nil || !strings.Contains(err.Error(), "The operating system is not able to handle the specified number of clients, try with") {
		t.Errorf("CONFIG SET maxclients: %v, %v", got, err)
	}
	idleOnRaftPort(t, tg, descriptors)
	tg.attack(t, "idle connections at 1,024 descriptors", defaultBounds, func(t *testing.T) (string, string) {
		idle := size(1200, 9000)
		const refusal = "-ERR max number of clients reached\r\n"
		kept := 0
		for i := range idle {
			c := dial(t, tg.leader.RESP)
			err := c.RoundTrip("PING\r\n", "+PONG\r\n")
			switch {
			case err == nil:
				kept++
			case kept == 0 || !strings.Contains(err.Error(), fmt.Sprintf("%q", refusal[:7])):
				t.Fatalf("connection %d: %v", i, err)
			}
		}
		if open := openFiles(t, tg.leader); open > descriptors-64 {
			t.Errorf("%d files are open", open)
		}
		if n := logged(t, tg.leader, "cannot accept"); n > 0 {
			t.Errorf("%d accepts failed", n)
		}
		// Snapshots and connections between nodes need descriptors, and must still work.
		tg.leader.MustDo("SAVE")
		return fmt.Sprintf("%d connections", idle), fmt.Sprintf("served %d, %q to the others", kept, refusal[1:len(refusal)-2])
	})
	for _, n := range tg.Nodes {
		if n != tg.leader {
			tg.WaitCaughtUp(n)
		}
	}
}

// openFiles counts a node's descriptors.
func openFiles(t *testing.T, n *proc.Node) int {
	t.Helper()
	list, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", n.PID()))
	proc.Must(t, err)
	return len(list)
}

// idleOnRaftPort opens more silent connections to the Raft port than there are file descriptors. Enough descriptors must
// remain for the log and for peers.
func idleOnRaftPort(t *testing.T, tg *target, descriptors int) {
	tg.attack(t, "silent strangers on the Raft port", defaultBounds, func(t *testing.T) (string, string) {
		connections := size(1200, 9000)
		highest := 0
		for i := range connections {
			dial(t, tg.leader.Raft)
			if i%100 == 0 {
				highest = max(highest, openFiles(t, tg.leader))
			}
		}
		if highest > descriptors-256 {
			t.Errorf("%d files were open", highest)
		}
		tg.leader.MustDo("SAVE")
		return fmt.Sprintf("%d connections at %d descriptors", connections, descriptors), fmt.Sprintf("%d files open at the most", highest)
	})
}

func overHTTP(t *testing.T, tg *target) {
	tg.attack(t, "HTTP: one header byte at a time", defaultBounds, func(t *testing.T) (string, string) {
		connections := size(50, 2000)
		var slow []*client
		for range connections {
			slow = append(slow, dial(t, tg.leader.HTTP))
		}
		const request = "GET /healthz HTTP/1.1\r\nHost: x\r\nX-Slow: "
		for i := range request {
			for _, c := range slow {
				if _, err := c.Write([]byte{request[i]}); err != nil {
					t.Fatal(err)
				}
			}
		}
		begin := time.Now()
		res, err := http.Get("http://" + tg.leader.HTTP + "/healthz")
		if err != nil || res.StatusCode != 200 {
			t.Errorf("another request: %v, %v", res, err)
		} else {
			res.Body.Close()
		}
		took := time.Since(begin)
		if full() {
			for _, c := range slow {
				_, _ = c.rest()
			}
			if waited := time.Since(begin); waited > 30*time.Second {
				t.Errorf("connections were closed after %s", waited)
			}
			return fmt.Sprintf("%d connections", connections), "another request at once; they are cut after 10 s"
		}
		return fmt.Sprintf("%d connections", connections), fmt.Sprintf("another request took %s", took.Round(time.Millisecond))
	})
	tg.attack(t, "HTTP: giant headers", defaultBounds, func(t *testing.T) (string, string) {
		connections := size(20, 2000)
		header := "GET /healthz HTTP/1.1\r\nHost: x\r\nX: " + strings.Repeat("x", 1<<20)
		for range connections {
			c := dial(t, tg.leader.HTTP)
			go c.flood([]byte(header), len(header), proc.Timeout)
			_ = c.SetReadDeadline(time.Now().Add(proc.Timeout))
			res, err := http.ReadResponse(bufio.NewReader(c), nil)
			if err != nil || res.StatusCode != http.StatusRequestHeaderFieldsTooLarge {
				t.Fatalf("%v, %v", res, err)
			}
			c.Close()
		}
		return fmt.Sprintf("%d of a megabyte", connections), "431"
	})
	tg.attack(t, "HTTP: half-sent bodies", defaultBounds, func(t *testing.T) (string, string) {
		connections := size(200, 2000)
		for range connections {
			c := dial(t, tg.leader.HTTP)
			if _, err := fmt.Fprintf(c, "PUT /key/k HTTP/1.1\r\nHost: x\r\nContent-Length: 16000000\r\n\r\nabc"); err != nil {
				t.Fatal(err)
			}
		}
		return fmt.Sprintf("%d PUTs that announce 16 MB and send 3 bytes", connections), "waits"
	})
}
