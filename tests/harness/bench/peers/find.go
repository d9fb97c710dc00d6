//go:build linux

package peers

import (
	"fmt"
	"os/exec"
	"strings"

	"github.com/raftkv/raftkv/tests/support/realredis"
)

// sources lists the names under which each binary may be installed, including Debian's.
// redis-check-rdb is redis-server under another name.
var sources = map[string]struct {
	names   []string
	pkg     string
	version string // the argument that prints it
}{
	"redis-server":    {[]string{"redis-server", "redis-check-rdb"}, "redis-tools", ""},
	"redis-benchmark": {[]string{"redis-benchmark"}, "redis-tools", "--version"},
	"etcd":            {[]string{"etcd"}, "etcd-server", "--version"},
	"nutcracker":      {[]string{"nutcracker"}, "nutcracker", "--version"},
	"perf":            {[]string{"perf"}, "linux-perf", "--version"},
	"valgrind":        {[]string{"valgrind"}, "valgrind", "--version"},
}

// unpacked lists the servers that make deps puts under .build.
var unpacked = map[string]*realredis.Reference{Redis8: realredis.Redis8, Valkey9: realredis.Valkey9, RedisRaft: realredis.Redis72}

// Program returns the name under which Find knows the binary of a Redis or Valkey system.
func Program(system string) string {
	if unpacked[system] != nil {
		return system
	}
	return "redis-server"
}

// Find returns the path of a peer's binary.
func Find(program string) (string, error) {
	if program == Kvrocks {
		return findKvrocks()
	}
	if ref := unpacked[program]; ref != nil {
		cmd, err := ref.Command()
		if err != nil {
			return "", err
		}
		return cmd.Path, nil
	}
	s := sources[program]
	for _, name := range s.names {
		if path, err := exec.LookPath(name); err == nil {
			return path, nil
		}
	}
	return "", fmt.Errorf("there is no %s here (apt-get install %s)", program, s.pkg)
}

// Version returns the first line of a binary's version output.
func Version(path, program string) (string, error) {
	arg := sources[program].version
	if arg == "" {
		return "", fmt.Errorf("%s reports its version only over its protocol", program)
	}
	out, err := exec.Command(path, arg).CombinedOutput()
	if err != nil {
		return "", err
	}
	line, _, _ := strings.Cut(string(out), "\n")
	return strings.TrimSpace(line), nil
}
