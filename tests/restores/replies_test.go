//go:build integration

package restores

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// doAsAnn is like do for one command of the user ann.
func doAsAnn(t *testing.T, n *proc.Node, args ...any) string {
	client := redis.NewClient(&redis.Options{Addr: n.RESP, Username: "ann", Password: "secret"})
	defer client.Close()
	return fmt.Sprint(client.Do(t.Context(), args...).Result())
}

// deleteAsAnn deletes the key "doomed" over HTTP, always with the same idempotency key, and returns the body.
func deleteAsAnn(t *testing.T, n *proc.Node) string {
	t.Helper()
	client, done := n.HTTPClient()
	defer done()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodDelete, n.URL("/key/doomed"), nil)
	proc.Must(t, err)
	request.SetBasicAuth("ann", "secret")
	request.Header.Set("Idempotency-Key", "first")
	response, err := client.Do(request)
	proc.Must(t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	proc.Must(t, err)
	return string(body)
}

func TestRetriesAfterRestores(t *testing.T) {
	t.Parallel()
	dir, work := t.TempDir(), t.TempDir()
	key, file := filepath.Join(work, "key"), filepath.Join(work, "backup.rdb")
	keygen(t, key)
	old := start(t, keyFlag, key, "--backup-to", dir)
	wantReply(t, old, "OK", "ACL SETUSER other on", "ACL SETUSER ann on >secret ~* +@all", "SET doomed 1")
	awaitArchived(t, old)
	session := doAsAnn(t, old, "RAFT.SESSION")[:16]
	doAsAnn(t, old, "RAFT.ONCE", session, 1, "INCR", "n")
	deleteAsAnn(t, old)
	old.MustDo("SET", "doomed", "again")
	wantTool(t, "0:", "backup", file, "--node", old.RESP, keyFlag, key)
	until := proc.Moment()
	doAsAnn(t, old, "RAFT.ONCE", session, 2, "INCR", "n")
	awaitArchived(t, old)

	restore := func(args ...string) *proc.Node {
		n := proc.NewNode(t, "new", keyFlag, key)
		args = append([]string{"restore", "--node-id", "new", "--data-dir", n.Dir, keyFlag, key}, args...)
		wantTool(t, "0:", append(args, proc.RestoreFlags()...)...)
		return n.Start().WaitReady(proc.Timeout)
	}
	live := restore(file, "--no-keys")
	wantTool(t, "0:", "restore", file, "--node", live.RESP, "--prefix", "other", keyFlag, key)
	proc.Must(t, match(doAsAnn(t, live, "RAFT.ONCE", session, 1, "INCR", "n"), "NOSESSION"))
	wantTool(t, "0:.*Loaded 2 keys", "restore", file, "--node", live.RESP, keyFlag, key)

	for _, n := range []*proc.Node{live, restore(file), restore(dir, "--until", until)} {
		proc.Must(t, match(doAsAnn(t, n, "RAFT.ONCE", session, 1, "INCR", "n"), "^1 "))
		proc.Must(t, match(doAsAnn(t, n, "RAFT.ONCE", session, 2, "INCR", "n"), "NOSESSION.*restored"))
		proc.Must(t, match(deleteAsAnn(t, n), `"deleted":true`))
		wantReply(t, n, `^\[1 again\]`, "MGET n doomed")
	}
}

func readBackup(t *testing.T, n *proc.Node) []byte {
	t.Helper()
	file, err := os.ReadFile(backUp(t, n))
	proc.Must(t, err)
	return file
}

// While a restore is incomplete, a retry neither runs again nor reports a write that may be missing.
func TestRetriesAfterIncompleteRestore(t *testing.T) {
	t.Parallel()
	old := start(t)
	wantReply(t, old, "OK", "ACL SETUSER ann on >secret ~* +@all")
	session := doAsAnn(t, old, "RAFT.SESSION")[:16]
	doAsAnn(t, old, "RAFT.ONCE", session, 1, "INCR", "n")
	old.MustDo("SET", "doomed", "first")
	deleteAsAnn(t, old)
	wantReply(t, old, `^\d+$`, "SET doomed again", "SETRANGE large 1000000 x")
	file := readBackup(t, old)

	n := proc.NewNode(t, "new")
	args := []string{"restore", "-", "--no-keys", "--node-id", "new", "--data-dir", n.Dir}
	proc.Must(t, match(tool(t, bytes.NewReader(file), append(args, proc.RestoreFlags()...)...), "^0:"))
	n.Start().WaitReady(proc.Timeout).MustDo("SET", "n", "other")
	for _, step := range []struct {
		file                        []byte
		flag, output, once, deleted string
	}{
		{file[:len(file)-4], "--keep-existing", "^1:.*only some of the keys", "NOSESSION", `"outcome":"unknown"`},
		{file, "--keep-existing", "^0:.*skipping the file's sessions", "NOSESSION", `"outcome":"unknown"`},
		{file, "--replace", "^0:", "^1 ", `"deleted":true`},
	} {
		proc.Must(t, match(tool(t, bytes.NewReader(step.file), "restore", "-", "--force", step.flag, "--node", n.RESP), step.output))
		proc.Must(t, match(doAsAnn(t, n, "RAFT.ONCE", session, 1, "INCR", "n"), step.once))
		proc.Must(t, match(deleteAsAnn(t, n), step.deleted))
	}
	wantReply(t, n, `^\[1 again\]`, "MGET n doomed")
}
