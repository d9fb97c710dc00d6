//go:build integration && nightly

package disk

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestOverwritesOnSmallVolume(t *testing.T) {
	t.Parallel()
	for _, v := range []volumeCase{
		{[]int{100}, "segments", false}, {[]int{100}, "segments", true}, {[]int{100}, "bolt", false}, {[]int{100}, "bolt", true},
		{[]int{256}, "segments", false}, {[]int{256}, "bolt", true},
		{[]int{100, 100, 100}, "bolt", false}, {[]int{100, 100, 100}, "segments", true}, {[]int{256, 256, 256}, "segments", false},
	} {
		v.run(t, func(t *testing.T, c *volumeCluster) {
			c.overwrite(50)
			if c.archive {
				proc.Eventually(t, proc.Timeout, "a restorable archive", func() error {
					if info := c.client.Info(ctx, "persistence").Val(); !strings.Contains(info, "archive_restorable:1") {
						return errors.New(info)
					}
					return nil
				})
			}
			c.overwrite(max(3000, 20*c.sizes[0])) // two to three times what the volume holds
			c.crashAndVerify()
		})
	}
}

func TestDeletesWithoutOneFreeByte(t *testing.T) {
	t.Parallel()
	for _, store := range []string{"segments", "bolt"} {
		volumeCase{sizes: []int{100}, store: store}.run(t, func(t *testing.T, c *volumeCluster) {
			for i := range 200 {
				proc.Must(t, c.set(i))
			}
			c.Nodes[0].MustDo("RAFT.SNAPSHOT")
			if err := os.WriteFile(filepath.Join(c.Nodes[0].Dir, "filler"), make([]byte, 100<<20), 0o600); !errors.Is(err, syscall.ENOSPC) {
				t.Fatalf("the volume is not full: %v", err)
			}
			c.fill(50 * time.Millisecond)
			for line, refused := range map[string]bool{
				"DEL k1": false, "UNLINK k2": false, "EXPIRE k3 0": false, "HDEL h f": false, "XTRIM s MAXLEN 0": false,
				"INCR n": true, "COPY k4 copy": true, "EVAL return(redis.call('INCR','n')) 0": true,
			} {
				var args []any
				for word := range strings.FieldsSeq(line) {
					args = append(args, word)
				}
				if err := c.client.Do(ctx, args...).Err(); isDiskFull(err) != refused || err != nil && !refused {
					t.Errorf("%s: %v; want refused %v", line, err, refused)
				}
			}
			tx := c.client.TxPipeline()
			tx.Del(ctx, "k5")
			tx.Incr(ctx, "n")
			if _, err := tx.Exec(ctx); !isDiskFull(err) || c.client.Exists(ctx, "k5").Val() != 1 {
				t.Errorf("a transaction that deletes and adds: %v, want MISCONF and no effect", err)
			}
			// Deletes that free nothing must leave space for one that does.
			for i, key := 0, strings.Repeat("k", 20_000); i < 2000; i++ {
				if err := c.client.Del(ctx, key).Err(); err != nil && !isDiskFull(err) {
					t.Fatal(err)
				}
			}
			c.flush()
			c.awaitWritable()
			c.crashAndVerify()
		})
	}
}

func TestDeletingDataFreesFullVolume(t *testing.T) {
	t.Parallel()
	for _, v := range []volumeCase{
		{sizes: []int{100}, store: "segments"}, {sizes: []int{100}, store: "bolt"}, {sizes: []int{100, 100, 100}, store: "segments"},
	} {
		v.run(t, func(t *testing.T, c *volumeCluster) {
			keys := c.fill(0)
			if t.Logf("full at %d MB", keys*valueSize/1e6); keys*valueSize < 25e6 {
				t.Error("want at least 25 MB")
			}
			c.crashAndVerify()
			for i := keys / 2; i < keys; i++ {
				proc.Must(t, c.client.Del(ctx, fmt.Sprint("k", i)).Err())
				delete(c.acked, fmt.Sprint("k", i))
			}
			c.awaitWritable()
			c.overwrite(200)
			c.fill(0)
			c.flush()
			c.awaitWritable()
			c.crashAndVerify()
		})
	}
}
