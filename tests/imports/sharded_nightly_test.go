//go:build nightly

package imports

import (
	"testing"
)

func TestFilesIntoSeveralGroups(t *testing.T) {
	t.Parallel()
	source, s := nodeOrigin(t), startTwoGroups(t)
	old := client(t, source.Addr, 0)
	fill(t, old, "k:")
	fill(t, client(t, source.Addr, 3), "other:")
	do(t, old, library)
	file := saved(t, source)

	lines := []string{"SET a 0", "SET {b}gone 0", "FLUSHALL", "MSET a 1 b 2 c 3 d 4", "DEL c d", "SADD {a}s m n", "SMOVE {a}s {b}s m", "RENAME a {a}1", "SWAPDB 0 5"}
	s.g2.MustDo("SET", "a", "ours")
	start(t, s.home, writeAOF(t, lines...)).wantExit(1, "--flush")
	start(t, s.home, "--flush", writeAOF(t, "SET a 1", "RENAME a b")).wantExit(1, "several slots", "nothing was changed")
	s.home.MustDo("SET", "b", "ours") // the refusal by g2 has left no import open

	s.Admin("RAFT.GROUP", "MOVE", 7000, 8191, "g2")
	start(t, s.g2, "--flush", file).wantExit(0, "Loaded 32 keys")
	s.g2.MustDo("FCALL", "seven", 0)
	s.WaitBalanced()
	s.await(t, source.Addr)
	start(t, s.home, "--db", "3", file).wantExit(1, "kept 16 keys")

	do(t, old, lines...)
	start(t, s.home, "--flush", writeAOF(t, lines...)).wantExit(0, "Loaded")
	s.await(t, source.Addr)

	s.g2.MustDo("RAFT.IMPORT", "OPEN", "AOF", "me", "REPLICA", "FORCE") // as if only home had got CLOSE
	start(t, s.home, "--flush", writeAOF(t, lines...)).wantExit(1, "only some groups accept writes")
	start(t, s.home, "--abort").wantExit(0, "accepts writes again")
	s.g2.MustDo("SET", "c", "ours") // slot 7365
	start(t, s.home, "--flush", "redis://"+s.g2.RESP).wantExit(1, "sharded RaftKV cluster")
}
