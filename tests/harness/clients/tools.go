//go:build linux

package clients

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// toolKeys is the number of keys that --pipe writes for the other tools: strings of 1, 2, 3 …
// bytes.
const toolKeys = 300

// tools are the special modes of redis-cli, in the order in which they run, and what each must print.
var tools = []struct{ args, want string }{
	{"--pipe", `errors: 0, replies: 301\n`},
	{"--scan --pattern key:*", `^(key:\d+\n){300}$`},
	{"--bigkeys", `(?s)Sampled 300 keys.*Biggest string found '"key:300"' has 300 bytes`},
	{"--memkeys", `(?s)Sampled 300 keys.*Biggest string found '"key:\d+"' has [3-9]\d\d bytes`},
	{"--stat -i 0.01", `\n300 +[\d.]+[BKMG] +[1-9]\d* +0 +\d+ \(\+\d+\) +[1-9]`},
	{"--latency -i 0.2", `^\d+ \d+ [\d.]+ [1-9]\d*\n$`},
}

// ToolCheck is the result of one special mode of redis-cli.
type ToolCheck struct {
	Name string
	Err  error
}

// Tools runs the special modes of redis-cli against RaftKV: at the leader, and at a follower that
// forwards.
func Tools(p Paths) (checks []ToolCheck, err error) {
	err = RaftKV.with(p, func(s *deployment) error {
		leader := s.addrs(Cluster, s.host)[0]
		for _, at := range []struct{ name, addr string }{{"the leader", leader}, {"a follower", s.addrs(Single, s.host)[0]}} {
			for _, tool := range tools {
				name, _, _ := strings.Cut(tool.args, " ")
				checks = append(checks, ToolCheck{name + " at " + at.name, s.cli(at.addr, tool.args, tool.want)})
			}
			checks = append(checks, ToolCheck{"--rdb at " + at.name, s.dump(at.addr)})
		}
		const whole = `(?s)300 keys in 1 masters.*All nodes agree about slots configuration.*All 16384 slots covered`
		follower := s.addrs(Cluster, s.host)[1]
		checks = append(checks,
			ToolCheck{"-c at a follower", s.cli(follower, "-c GET key:3", `^xxx\n$`)},
			ToolCheck{"--cluster check", s.cli(follower, "--cluster check "+follower, whole)})
		return nil
	})
	return checks, err
}

// cli runs redis-cli, and compares what it prints with a pattern.
func (s *deployment) cli(addr, args, want string) error {
	// --stat never exits. Stop once it has flushed one output buffer, which is more than any other
	// mode prints.
	const enough = 4096
	ctx, cancel := context.WithTimeout(context.Background(), proc.Timeout)
	defer cancel()
	host, port, _ := net.SplitHostPort(addr)
	cmd := exec.CommandContext(ctx, "redis-cli", append([]string{"-h", host, "-p", port}, strings.Fields(args)...)...)
	cmd.Stdin = strings.NewReader(toolInput())
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	var complaints strings.Builder
	cmd.Stderr = &complaints
	if err := s.net.Side(hosts).Start(cmd); err != nil {
		return err
	}
	text, err := io.ReadAll(io.LimitReader(out, enough))
	if len(text) == enough {
		cancel()
		cmd.Wait() // the error only reports the signal
	} else {
		err = errors.Join(err, cmd.Wait())
	}
	if err != nil || !regexp.MustCompile(want).Match(text) {
		return fmt.Errorf("want %#q, got (%v):\n%s%s", want, err, text, &complaints)
	}
	return nil
}

// dump saves an RDB file with redis-cli and validates it with Redis.
func (s *deployment) dump(addr string) error {
	file := filepath.Join(s.paths.Dir, addr+".rdb")
	if err := s.cli(addr, "--rdb "+file, `^$`); err != nil { // it reports on standard error
		return err
	}
	out, err := exec.Command("redis-check-rdb", file).CombinedOutput()
	if want := fmt.Sprintf("[info] %d keys read", toolKeys); err != nil || !strings.Contains(string(out), want) {
		return fmt.Errorf("redis-check-rdb: want %q, got (%v):\n%s", want, err, out)
	}
	return nil
}

// toolInput returns what --pipe sends. The other modes do not read it.
func toolInput() string {
	var in strings.Builder
	in.WriteString("FLUSHALL\r\n")
	for i := 1; i <= toolKeys; i++ {
		fmt.Fprintf(&in, "SET key:%d %s\r\n", i, strings.Repeat("x", i))
	}
	return in.String()
}
