//go:build integration

package memory

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// copiesOfField returns a schema that indexes the field t many times.
func copiesOfField(n int) []any {
	schema := []any{"SCHEMA"}
	for i := range n {
		schema = append(schema, "t", "AS", fmt.Sprint("t", i), "TAG")
	}
	return schema
}

func TestIndexThatCannotFitIsRefused(t *testing.T) {
	t.Parallel()
	node := proc.StartClusterOf(t, limitedNode(t, "node1", 160*mib)).Leader()
	node.MustDo("EVAL", "for i = 1, 10000 do redis.call('HSET', i, 't', i .. ARGV[1]) end return 1", 0, strings.Repeat("x", 60))
	create := append([]any{"FT.CREATE", "i"}, copiesOfField(200)...)
	for _, prefix := range [][]any{nil, {"RAFT.FENCE"}, {"RAFT.ONCE", node.MustDo("RAFT.SESSION"), 1}} {
		if _, err := node.Do(append(prefix, create...)...); !strings.HasPrefix(fmt.Sprint(err), "OOM the index would need") {
			t.Fatalf("with the prefix %v: got %v, want OOM", prefix, err)
		}
	}
}

func TestIndexMustFitInEveryGroup(t *testing.T) {
	t.Parallel()
	s := proc.ShardedOf(t, proc.StartCluster(t, 1))
	s.Groups["g2"] = proc.StartClusterOf(t, limitedNode(t, "node1", 160*mib, "--group", "g2"))
	g2 := s.Groups["g2"].Leader()
	s.Admin("RAFT.GROUP", "ADD", "g2", g2.Raft)
	s.WaitBalanced()
	g2.MustDo("EVAL", "for i = 1, 10000 do redis.call('HSET', '{a}' .. i, 't', i .. ARGV[1]) end return 1", 1, "a", strings.Repeat("x", 60))
	_, err := s.Home.Leader().Do(append([]any{"FT.CREATE", "i"}, copiesOfField(200)...)...)
	if got := fmt.Sprint(err); !strings.HasPrefix(got, "OOM the index would need") || !strings.HasSuffix(got, "in group g2") {
		t.Errorf("got %s, want OOM for g2", got)
	}
}

// One document can take far more memory in an index than in the keyspace.
func TestLargeDocumentCostsOnlyItself(t *testing.T) {
	t.Parallel()
	var words strings.Builder
	for i := int64(0); words.Len() < 4*mib; i++ {
		words.WriteString(strconv.FormatInt(i, 36) + ",")
	}
	const limit = 160 * mib
	node := proc.StartClusterOf(t, limitedNode(t, "node1", limit)).Leader()
	for name, schema := range map[string][]any{"text": {"SCHEMA", "t", "TEXT"}, "tags": {"SCHEMA", "t", "TAG"}, "copies": copiesOfField(200)} {
		node.MustDo(append([]any{"FT.CREATE", name, "PREFIX", 1, name}, schema...)...)
		node.MustDo("HSET", name, "t", words.String())
		node.MustDo("HSET", name+":small", "t", "word")
		if info := fmt.Sprint(node.MustDo("FT.INFO", name)); !strings.Contains(info, "num_docs:1 ") || !strings.Contains(info, "does not fit in memory") {
			t.Fatalf("%s: got %s, want the small document and one failure", name, info)
		}
		node.MustDo("FT.DROPINDEX", name)
		if _, err := node.Do(append([]any{"FT.CREATE", name, "PREFIX", 1, name}, schema...)...); !strings.HasPrefix(fmt.Sprint(err), "OOM") {
			t.Fatalf("%s: got %v for a new index, want OOM", name, err)
		}
		node.MustDo("DEL", name)
	}
}
