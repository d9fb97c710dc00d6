//go:build integration

package limits

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

func readers(t *testing.T, tg *target) {
	large := dial(t, tg.leader.RESP)
	large.roundTrip("SETRANGE large 999999 x\r\n", ":1000000\r\n")
	large.roundTrip("SETRANGE medium 9999 x\r\n", ":10000\r\n")
	const line = "overcoming of output buffer limits"
	tg.attack(t, "pipelines never read back", atMost(192), func(t *testing.T) (string, string) {
		// Without a limit, only the node's memory bounds them; see tests/memory.
		large.roundTrip(fmt.Sprintf("CONFIG SET client-output-buffer-limit \"normal %dkb 0 0\"\r\n", size(4096, 512)), "+OK\r\n")
		connections, total := size(10, 100), size(1<<26, 1<<30)
		block := []byte(strings.Repeat("GET medium\r\n", 10_000))
		sent := make(chan int)
		for range connections {
			c := dial(t, tg.leader.RESP)
			go func() { sent <- c.flood(block, total/connections, time.Second) }()
		}
		taken := 0
		for range connections {
			taken += <-sent
		}
		if taken >= total {
			t.Errorf("all of %d bytes were taken", total)
		}
		awaitLogged(t, tg.leader, line, connections)
		large.roundTrip("CONFIG SET client-output-buffer-limit \"normal 0 0 0\"\r\n", "+OK\r\n")
		return fmt.Sprintf("%d MiB on %d connections, with a hard limit", total>>20, connections), "cut, with Redis's line in the log"
	})
	tg.attack(t, "a pipeline read back slowly", atMost(128), func(t *testing.T) (string, string) {
		total := size(1<<22, 1<<28) / 6 * 6
		c := dial(t, tg.leader.RESP)
		go c.flood([]byte(strings.Repeat("PING\r\n", 10_000)), total, proc.Timeout)
		pongs, buf := 0, make([]byte, 64<<10)
		for want := total / 6 * len("+PONG\r\n"); pongs < want; {
			_ = c.SetReadDeadline(time.Now().Add(proc.Timeout))
			n, err := c.Read(buf)
			if pongs += n; err != nil {
				t.Fatalf("after %d bytes of %d: %v", pongs, want, err)
			}
		}
		return fmt.Sprintf("%d MiB of PING without a pause", total>>20), "every reply"
	})
	tg.attack(t, "stuck readers over the limit", atMost(size(256, 800)), func(t *testing.T) (string, string) {
		large.roundTrip("CONFIG SET client-output-buffer-limit \"normal 32mb 1mb 1\"\r\n", "+OK\r\n")
		connections, before := size(4, 20), logged(t, tg.leader, line)
		for range connections {
			c := dial(t, tg.leader.RESP)
			if _, err := c.Write([]byte(strings.Repeat("GET large\r\n", 16))); err != nil {
				t.Fatal(err)
			}
		}
		awaitLogged(t, tg.leader, line, before+connections)
		large.roundTrip("CONFIG SET client-output-buffer-limit \"normal 0 0 0\"\r\n", "+OK\r\n")
		return fmt.Sprintf("%d that asked for 16 MB and read none; soft limit 1mb for 1 s", connections), "cut, with Redis's line in the log"
	})
	tg.attack(t, "client-query-buffer-limit", defaultBounds, func(t *testing.T) (string, string) {
		large.roundTrip("CONFIG SET client-query-buffer-limit 1mb\r\n", "+OK\r\n")
		connections := size(20, 200)
		for range connections {
			c := dial(t, tg.leader.RESP)
			_, _ = c.Write([]byte("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$15000000\r\n"))
			if sent := c.flood(make([]byte, 64<<10), 15_000_000, proc.Timeout); sent > 12_000_000 {
				t.Errorf("%d bytes were taken", sent)
			}
			if got, err := c.rest(); got != "" || err != nil {
				t.Errorf("got %q, %v, want the end", got, err)
			}
		}
		large.roundTrip("CONFIG SET client-query-buffer-limit 1gb\r\n", "+OK\r\n")
		return fmt.Sprintf("%d commands of 15 MB at a limit of 1mb", connections), "closed, as in Redis"
	})
}

// awaitLogged waits until n has logged line the given number of times.
func awaitLogged(t *testing.T, n *proc.Node, line string, want int) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, "stuck readers are disconnected", func() error {
		if got := logged(t, n, line); got != want {
			return fmt.Errorf("%d of %d", got, want)
		}
		return nil
	})
}

// memory fills a cluster to its maxmemory with many clients at once.
func memory(t *testing.T, tg *target) {
	limit := size(8, 512) << 20
	tg.attack(t, "maxmemory", bounds{memory: size(256, 1800), p99: 2 * time.Second, reads: true}, func(t *testing.T) (string, string) {
		admin := dial(t, tg.leader.RESP)
		admin.roundTrip(fmt.Sprintf("CONFIG SET maxmemory %d\r\n", limit), "+OK\r\n")
		const clients, length = 16, 100_000
		value := strings.Repeat("v", length)
		set := func(i, j int) string { return respclient.Encode("SET", fmt.Sprintf("fill:%d:%d", i, j), value) }
		for i := range clients { // the others may fill the memory before a client gets its turn
			admin.roundTrip(set(i, 0), "+OK\r\n")
		}
		ended := make(chan error)
		for i := range clients {
			c := dial(t, tg.leader.RESP)
			go func() {
				for j := 1; ; j++ {
					if err := c.RoundTrip(set(i, j), "+OK\r\n"); err != nil {
						ended <- err
						return
					}
				}
			}()
		}
		for range clients {
			if err := <-ended; !strings.Contains(err.Error(), "-OOM") {
				t.Error(err)
			}
		}
		const oom = "-OOM command not allowed when used memory > 'maxmemory'.\r\n"
		// In-flight commands may have left some space.
		proc.Eventually(t, proc.Timeout, "memory is full", func() error { return admin.RoundTrip("APPEND fill:0:0 "+strings.Repeat("x", 50_000)+"\r\n", oom) })
		used := dataset(t, tg.leader)
		if used <= limit || used > limit+2*length {
			t.Errorf("%d bytes are used at a limit of %d", used, limit)
		}
		admin.roundTrip("STRLEN fill:1:0\r\n", ":100000\r\n")
		admin.roundTrip("DEL fill:0:0 fill:1:0 fill:2:0 fill:3:0\r\n", ":4\r\n")
		admin.roundTrip("SET room again\r\n", "+OK\r\n")
		admin.roundTrip("CONFIG SET maxmemory 0\r\n", "+OK\r\n")
		return fmt.Sprintf("%d clients write until OOM at %d MiB", clients, limit>>20),
			fmt.Sprintf("OOM %d KiB above it; reads and DEL go on", (used-limit)>>10)
	})
	tg.leader.MustDo("FLUSHALL")
}

// dataset returns the dataset size reported by INFO.
func dataset(t *testing.T, n *proc.Node) (bytes int) {
	t.Helper()
	info, _ := n.MustDo("INFO", "memory").(string)
	_, after, ok := strings.Cut(info, "used_memory_dataset:")
	if _, err := fmt.Sscan(after, &bytes); !ok || err != nil {
		t.Fatalf("INFO memory: %v", err)
	}
	return bytes
}
