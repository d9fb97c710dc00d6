//go:build integration

package realredis

import (
	"net"
	"testing"
)

// TestReferences checks that both references start and answer.
func TestReferences(t *testing.T) {
	for _, ref := range []*Reference{Followed, Former} {
		t.Run(ref.Name, func(t *testing.T) {
			if reply, err := ref.Run(t).Client(t).Do([][]byte{[]byte("PING")}); string(reply) != "+PONG\r\n" || err != nil {
				t.Errorf("%q, %v", reply, err)
			}
		})
	}
}

func TestEveryServerListens(t *testing.T) {
	for _, ref := range All {
		c, err := net.Dial("tcp", ref.Listen(t).Addr)
		if err != nil {
			t.Fatalf("%s: %v", ref.Name, err)
		}
		c.Close()
	}
}
