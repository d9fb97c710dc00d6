//go:build integration

package security

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// wantHidden checks what ps shows of a process that has started: a harmless argument, and no secret.
func wantHidden(t *testing.T, pid int, harmless string) {
	t.Helper()
	if got := read(t, fmt.Sprintf("/proc/%d/cmdline", pid)); strings.Contains(got, secret) || !strings.Contains(got, harmless) {
		t.Errorf("ps shows %q, want %s and no secret", got, harmless)
	}
}

// alias returns a path at which the binary has another name.
func alias(t *testing.T, name string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	proc.Must(t, os.Symlink(proc.Build(t), path))
	return path
}

func TestNodeHidesSecretArguments(t *testing.T) {
	t.Parallel()
	for name, flags := range map[string][]string{
		"flags": {"--requirepass", password, "--masterauth=" + password},
		"directives": {
			"--requirepass " + password, "--user", "app", "on", ">hush-app", "--primaryauth", password,
			"--rename-command", "FLUSHALL", "hush-name", "--tls-client-key-file-pass", "hush-key",
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := proc.NewNode(t, "node1", flags...)
			n.Password = password
			wantHidden(t, n.Start().WaitReady(proc.Timeout).PID(), n.RESP)
			dialAs(t, n, "default", password)
		})
	}
}

func TestDaemonHidesSecretArguments(t *testing.T) {
	t.Parallel()
	pidFile := filepath.Join(t.TempDir(), "pid")
	n := proc.NewNode(t, "node1", "--requirepass", password, "--daemonize", "yes", "--pidfile", pidFile)
	proc.Must(t, n.Start().Wait(proc.Timeout))
	pid, err := strconv.Atoi(strings.TrimSpace(read(t, pidFile)))
	proc.Must(t, err)
	defer syscall.Kill(pid, syscall.SIGKILL)
	wantHidden(t, pid, n.RESP)
	dialAs(t, n, "default", password)
}

// Each tool connects to a listener that never answers, and is inspected while it waits.
func TestToolsHideSecretArguments(t *testing.T) {
	t.Parallel()
	for _, command := range []string{
		"raftkv status --node redis://default:hush-url@ADDR", "raftkv top --node=hush-url@ADDR", "raftkv backup - --node rediss://:hush-url@ADDR",
		"raftkv import redis://hush-source@ADDR --node redis://hush-url@ADDR", "raftkv promote --dry-run redis://hush-url@ADDR",
		"redis-cli -u redis://hush-url@ADDR PING", "redis-cli -u redis://ADDR -a hush-flag ACL SETUSER app >hush-app",
	} {
		t.Run(strings.ReplaceAll(command, secret, ""), func(t *testing.T) {
			ln, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
			proc.Must(t, err)
			defer ln.Close()
			words := strings.Fields(strings.ReplaceAll(command, "ADDR", ln.Addr().String()))
			pid := launch(t, alias(t, words[0]), words[1:]...)
			proc.Must(t, ln.SetDeadline(time.Now().Add(proc.Timeout)))
			conn, err := ln.Accept()
			proc.Must(t, err)
			defer conn.Close()
			wantHidden(t, pid, words[0])
		})
	}
}

// The drop-in image's first process stays for the container's life, with the whole shell command as an argument.
func TestInitHidesItsCommand(t *testing.T) {
	t.Parallel()
	received := filepath.Join(t.TempDir(), "received")
	pid := launch(t, alias(t, "raftkv-init"), "/bin/sh", "-c", `echo hush-script > "$0"; while kill -0 $PPID; do sleep 1; done`, received)
	proc.Eventually(t, proc.Timeout, "the command runs with its arguments", func() error {
		if text, err := os.ReadFile(received); string(text) != "hush-script\n" {
			return fmt.Errorf("got %q, %v", text, err)
		}
		return nil
	})
	wantHidden(t, pid, "raftkv-init")
}

// launch starts a process that is killed when the test ends, and returns its ID.
func launch(t *testing.T, binary string, args ...string) (pid int) {
	t.Helper()
	p := &proc.Process{Name: binary, LogPath: filepath.Join(t.TempDir(), "log")}
	cmd := exec.Command(binary, args...)
	cmd.Env = proc.Environ()
	proc.Must(t, p.Launch(cmd))
	t.Cleanup(p.KillProcess)
	return cmd.Process.Pid
}
