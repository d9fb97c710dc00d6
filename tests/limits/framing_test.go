//go:build integration

package limits

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// malformed lists inputs that close a connection, with the errors from redis-server 7.0.15. Our
// parser is stricter than Redis in three cases (resp/request): more than 1048576 arguments, a
// NUL byte instead of $, and an argument not followed by CRLF.
var malformed = []struct{ in, want string }{
	{"*9223372036854775807\r\n", "invalid multibulk length"},
	{"*99999999999999999999\r\n", "invalid multibulk length"},
	{"*1048577\r\n", "invalid multibulk length"},
	{"*a\r\n", "invalid multibulk length"},
	{"*01\r\n", "invalid multibulk length"},
	{"*\r\n", "invalid multibulk length"},
	{"*1 \r\n", "invalid multibulk length"},
	{"*1\r\n$9223372036854775807\r\nabc", "invalid bulk length"},
	{"*1\r\n$-1\r\n", "invalid bulk length"},
	{"*1\r\n$-9223372036854775808\r\n", "invalid bulk length"},
	{"*1\r\n$536870913\r\n", "invalid bulk length"},
	{"*1\r\n$x\r\n", "invalid bulk length"},
	{"*1\r\nPING\r\n", "expected '$', got 'P'"},
	{"*2\r\n$3\r\nGET\r\n:1\r\n", "expected '$', got ':'"},
	{"*1\r\n\x00\r\n", "expected '$', got '\x00'"},
	{"*1\r\n$4\r\nPINGxxPING\r\n", "invalid bulk length"},
	{"*" + strings.Repeat("1", 70_000), "too big mbulk count string"},
	{"*1\r\n$" + strings.Repeat("1", 70_000), "too big bulk count string"},
	{strings.Repeat("a", 70_000), "too big inline request"},
	{"GET \"a\r\n", "unbalanced quotes in request"},
	{"GET 'a'b\r\n", "unbalanced quotes in request"},
}

func framing(t *testing.T, tg *target) {
	tg.attack(t, "malformed framing", defaultBounds, func(t *testing.T) (string, string) {
		rounds := size(2, 500)
		for range rounds {
			for _, m := range malformed {
				c := dial(t, tg.leader.RESP)
				_, _ = c.Write([]byte(m.in)) // the node may close the connection mid-write
				got, err := c.rest()
				if want := "-ERR Protocol error: " + m.want + "\r\n"; err != nil || got != want {
					t.Fatalf("%.40q: got %q (%v), want %q", m.in, got, err, want)
				}
				c.Close()
			}
		}
		return fmt.Sprintf("%d kinds, %d times each", len(malformed), rounds), "Redis's error text, closed"
	})
	tg.attack(t, "nothing, as Redis takes it", defaultBounds, func(t *testing.T) (string, string) {
		c := dial(t, tg.leader.RESP)
		const line = "*0\r\n*-1\r\n\r\n"
		n := size(100_000, 20_000_000) * len(line)
		if sent := c.flood([]byte(strings.Repeat(line, 1000)), n, proc.Timeout); sent != n {
			t.Fatalf("%d bytes of %d were taken", sent, n)
		}
		c.roundTrip("*0\r\n*-1\r\n\r\n*1\r\n$4\r\nPING\r\n", "+PONG\r\n")
		return fmt.Sprintf("%d KB of *0, *-1 and empty lines", n/1000), "passed over"
	})
	tg.attack(t, "one byte at a time", defaultBounds, func(t *testing.T) (string, string) {
		connections, length := size(20, 200), size(200, 20_000)
		value := strings.Repeat("v", length)
		command := fmt.Sprintf("*3\r\n$3\r\nSET\r\n$4\r\nslow\r\n$%d\r\n%s\r\n", length, value)
		var work sync.WaitGroup
		for range connections {
			c := dial(t, tg.leader.RESP)
			work.Go(func() {
				for i := range len(command) - 1 {
					if _, err := c.Write([]byte{command[i]}); err != nil {
						t.Error(err)
						return
					}
				}
				if err := c.RoundTrip(command[len(command)-1:], "+OK\r\n"); err != nil {
					t.Error(err)
				}
			})
		}
		work.Wait()
		return fmt.Sprintf("%d connections, a SET of %d bytes each", connections, len(command)), "+OK"
	})
	tg.attack(t, "half-open giant bulks", defaultBounds, func(t *testing.T) (string, string) {
		connections := size(500, 5000)
		for i := range connections {
			c := dial(t, tg.leader.RESP)
			announced := []string{"$536870911", "$16000000", "$1"}[i%3]
			if _, err := c.Write([]byte("*1048576\r\n$3\r\nSET\r\n$1\r\nk\r\n" + announced + "\r\n")); err != nil {
				t.Fatal(err)
			}
		}
		return fmt.Sprintf("%d connections: *1048576, $536870911 or $16000000, then silence", connections), "waits"
	})
	tg.attack(t, "commands beyond all limits", atMost(160), func(t *testing.T) (string, string) {
		const first, second = 20_000_000, 512 << 20 // each is allowed on its own
		c := dial(t, tg.leader.RESP)
		for i, length := range []int{first, second} {
			head := fmt.Sprintf("\r\n$%d\r\n", length)
			if i == 0 {
				head = "*4\r\n$3\r\nSET\r\n$1\r\nk" + head
			}
			if _, err := c.Write([]byte(head)); err != nil {
				t.Fatal(err)
			}
			if sent := c.flood(make([]byte, 1<<20), length, proc.Timeout); sent != length {
				t.Fatalf("%d bytes of %d were taken", sent, length)
			}
		}
		const want = "-ERR command exceeds the maximum size of 537919488 bytes\r\n"
		c.roundTrip("\r\n", want)
		c.roundTrip("PING\r\n", "+PONG\r\n")
		return fmt.Sprintf("arguments of %d and %d MB, sent whole", first/1_000_000, second/1_000_000), want[1 : len(want)-2]
	})
}
