//go:build linux

package peers

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/tests/support/ports"
	"github.com/raftkv/raftkv/tests/support/repo"
)

// KvrocksServer is an Apache Kvrocks that syncs every write.
type KvrocksServer struct {
	processes
	addr string
}

func findKvrocks() (string, error) {
	root, err := repo.Root()
	if err != nil {
		return "", err
	}
	path, err := exec.LookPath(filepath.Join(root, ".build", "servers", "kvrocks-2.14.0", "bin", "kvrocks"))
	if err != nil {
		return "", errors.New("there is no Kvrocks here (make deps FOR=bench)")
	}
	return path, nil
}

// StartKvrocks starts opts.Binary. Kvrocks does not know its memory limit, so its block cache and its write buffers each
// get a quarter of opts.Memory. Its log is not kept for replicas. All other settings are the defaults.
func StartKvrocks(ctx context.Context, opts Options) (*KvrocksServer, error) {
	k := &KvrocksServer{processes: processes{name: Kvrocks, opts: opts}}
	return started(k, k.start(ctx))
}

func (k *KvrocksServer) start(ctx context.Context) (err error) {
	if k.addr, err = ports.Find(); err != nil {
		return err
	}
	n, data, err := k.add(Kvrocks)
	if err != nil {
		return err
	}
	const writeBuffers = 4
	host, port, _ := strings.Cut(k.addr, ":")
	quarter := k.opts.Memory >> 20 / 4
	n.args = slices.Concat(k.opts.Wrapper, []string{
		k.opts.Binary, "--bind", host, "--port", port, "--dir", data, "--log-dir", "stdout", "--rocksdb.write_options.sync", "yes",
		"--rocksdb.block_cache_size", fmt.Sprint(quarter),
		"--rocksdb.write_buffer_size", fmt.Sprint(quarter / writeBuffers), "--rocksdb.max_write_buffer_number", fmt.Sprint(writeBuffers),
		"--rocksdb.wal_ttl_seconds", "0", "--rocksdb.wal_size_limit_mb", "0",
	})
	if err := k.launch(n); err != nil {
		return err
	}
	return k.await(ctx, startTimeout, func() error { return ping(ctx, k.addr) })
}

// Addr returns the server's address.
func (k *KvrocksServer) Addr(context.Context) (string, error) { return k.addr, nil }
