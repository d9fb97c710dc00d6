//go:build integration

// Package manual runs every code block of the README and the manual. Package example describes the
// marks that control how a block runs.
package manual

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/example"
	"github.com/raftkv/raftkv/tests/internal/java"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/ports"
)

// pageTimeout is generous: on an idle machine a page takes a few seconds, or half a minute with Java.
const pageTimeout = 5 * time.Minute

func TestMain(m *testing.M) { os.Exit(proc.Main(m)) }

// TestManual runs all blocks of all pages.
func TestManual(t *testing.T) {
	programs := example.Programs{RaftKV: proc.Build(t)}
	for name, path := range map[string]*string{
		"redis-cli": &programs.RedisCLI, "redis-check-rdb": &programs.RedisServer, "curl": &programs.Curl, "make": &programs.Make, "bash": new(string),
	} {
		found, err := exec.LookPath(name)
		if err != nil {
			t.Fatalf("%v: run make deps", err)
		}
		*path = found
	}
	root, err := proc.NoteSources()
	if err != nil {
		t.Fatal(err)
	}
	programs.Module = root
	pages, err := filepath.Glob(filepath.Join(root, "cmd", "docs", "*.md"))
	if err != nil || len(pages) == 0 {
		t.Fatal("no pages: ", err)
	}
	for _, path := range append(pages, filepath.Join(root, "README.md")) {
		t.Run(filepath.Base(path), func(t *testing.T) {
			t.Parallel()
			runPage(t, path, programs)
		})
	}
}

func runPage(t *testing.T, path string, programs example.Programs) {
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	blocks, err := example.Blocks(string(page))
	if err != nil {
		t.Fatal(err)
	}
	const portCount = 4
	const respPortCount = 13 // up to the forwarding ports of run-local
	moved := example.Ports{RESP: ports.Row(t, respPortCount), HTTP: ports.Row(t, portCount), Raft: ports.Row(t, portCount)}
	script, err := moved.Script(blocks)
	if err != nil {
		t.Fatal(err)
	}
	tools, dir := t.TempDir(), t.TempDir()
	t.Cleanup(func() { // the nodes of run-local may still be shutting down
		proc.Eventually(t, proc.Timeout, "the page's files are removed", func() error { return os.RemoveAll(dir) })
	})
	if err := moved.WriteTools(tools, programs); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(programs.RaftKV, filepath.Join(dir, "raftkv")); err != nil {
		t.Fatal(err)
	}
	classPath, err := java.ClassPath()
	if err != nil {
		t.Fatal(err)
	}
	output := run(t, script, dir, append(proc.Environ(),
		"RAFTKV_NETWORK=wan", // a stall must not move the leader
		"PATH="+tools+":"+os.Getenv("PATH"), "MODULE="+programs.Module,
		"CLASSPATH=.:"+classPath, "JAVA_TOOL_OPTIONS="+java.Options,
		"RAFTKV_RESP_ADDR=127.0.0.1:"+strconv.Itoa(moved.RESP),
		"RAFTKV_HTTP_ADDR=127.0.0.1:"+strconv.Itoa(moved.HTTP),
		"RAFTKV_RAFT_ADDR=127.0.0.1:"+strconv.Itoa(moved.Raft)))
	for _, b := range blocks {
		if err := b.Check(output); err != nil {
			t.Error(err)
		}
	}
}

// run runs script, kills any processes it left behind, and returns its output.
func run(t *testing.T, script, dir string, env []string) string {
	ctx, cancel := context.WithTimeout(context.Background(), pageTimeout)
	defer cancel()
	// Background servers would hold a pipe open, so write the output to a file.
	file, err := os.Create(filepath.Join(t.TempDir(), "output"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	cmd := exec.CommandContext(ctx, "bash", "-c", script)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = dir, env, file, file
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	err = cmd.Run()
	_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // the process group may already be empty
	output, readErr := os.ReadFile(file.Name())
	if err != nil || readErr != nil {
		t.Fatalf("%v %v\n%s", err, readErr, bytes.TrimSpace(output))
	}
	return string(output)
}
