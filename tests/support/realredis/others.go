package realredis

import (
	"errors"
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/raftkv/raftkv/tests/support/repo"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// Additional servers for import and export tests. make deps installs them from conda-forge.
var (
	Redis6  = &Reference{Name: "6.2", version: "6.2.6", find: installed("redis-server-6.2.6"), debugs: true}
	Redis72 = &Reference{Name: "7.2.11", version: "7.2.11", find: installed("redis-server-7.2.11")}
	Redis74 = &Reference{Name: "7.4", version: "7.4.7", find: installed("redis-server-7.4.7")}
	Redis8  = &Reference{Name: "8.8", version: "8.8.0", find: installed("redis-server-8.8.0")}
	Valkey9 = &Reference{Name: "valkey-9.1", version: "7.2.4", find: installed("valkey-server-9.1.0")}

	// All lists every server, including Debian's Redis 7.0 and Valkey 8.
	All = []*Reference{Redis6, Former, Redis72, Followed, Redis74, Redis8, Valkey9}
)

// Sampled yields servers with their indexes in All: every server in the nightly tier, and otherwise
// Redis 7.0 and the newest Redis and Valkey.
func Sampled(yield func(int, *Reference) bool) {
	wanted := tier.Size([]*Reference{Former, Redis8, Valkey9}, All)
	for i, ref := range All {
		if slices.Contains(wanted, ref) && !yield(i, ref) {
			return
		}
	}
}

// installed locates a server installed by make deps.
func installed(name string) func() (string, error) {
	return func() (string, error) {
		root, err := repo.Root()
		if err != nil {
			return "", err
		}
		path, err := exec.LookPath(filepath.Join(root, ".build", "servers", name, "bin", "redis-server"))
		if err != nil {
			return "", errors.New("run make deps")
		}
		return path, nil
	}
}
