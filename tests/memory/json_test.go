//go:build integration

package memory

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// The effect of a JSON command can be far larger than the document, and than the node's memory.
func TestLargeJSONEffectWithAReplica(t *testing.T) {
	t.Parallel()
	const limit, elements = 160 * mib, 32
	node := proc.StartClusterOf(t, limitedNode(t, "node1", limit)).Leader()
	replica := respclient.Open(t, node.RESP, proc.Timeout)
	proc.Must(t, replica.Send("PSYNC ? -1\r\n"))
	_, err := replica.ReadUntil("\n$") // the start of the RDB file
	proc.Must(t, err)
	go func() { _, _ = io.Copy(io.Discard, replica) }()
	node.MustDo("JSON.SET", "k", "$", "[1"+strings.Repeat(",1", elements-1)+"]")
	node.MustDo("JSON.SET", "k", "$[?(@==1)]", `"`+strings.Repeat(`\u0001`, 900_000)+`"`)
	if peak := takePeak(t, node); peak > limit {
		t.Errorf("the node took %d MiB, want at most %d", peak/mib, limit/mib)
	}
	if got := fmt.Sprint(node.MustDo("JSON.STRLEN", "k", "$[-1]")); got != "[900000]" {
		t.Errorf("the last element has the length %s", got)
	}
}
