//go:build integration

package golden

import (
	"bytes"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

var rewrite = flag.Bool("rewrite", false, "record the golden file from a real redis-server 7.0.15")

const goldenFile = "command-info-7.0.15.txt"

// TestCommandInfoIsRedis compares the golden file with a real Redis. With
// -rewrite it records the file.
func TestCommandInfoIsRedis(t *testing.T) {
	conn, version := startRedis(t)
	if version != "7.0.15" {
		t.Fatalf("the golden file is of Redis 7.0.15, this is %s: run make deps", version)
	}
	for _, proto := range []string{"2", "3"} {
		call(t, conn, "HELLO "+proto)
		live, err := FromReply(call(t, conn, "COMMAND"))
		if err != nil {
			t.Fatal(err)
		}
		text, err := Format(live)
		if err != nil {
			t.Fatal(err)
		}
		if *rewrite {
			if err := os.WriteFile(goldenFile, text, 0o644); err != nil {
				t.Fatal(err)
			}
		} else if !bytes.Equal(text, commandInfo) {
			t.Errorf("%s does not match Redis over RESP%s; re-record it with -rewrite", goldenFile, proto)
		}
	}
}

// startRedis runs a real Redis until the test ends, and returns a connection to it and its version.
func startRedis(t *testing.T) (*respclient.Conn, string) {
	t.Helper()
	dir := t.TempDir()
	binary, err := exec.LookPath("redis-server")
	if err != nil {
		// Debian's redis-tools ships the server under another name.
		check, err := exec.LookPath("redis-check-rdb")
		if err != nil {
			t.Fatal("no redis-server on this machine: run make deps")
		}
		binary = filepath.Join(dir, "redis-server")
		if err := os.Symlink(check, binary); err != nil {
			t.Fatal(err)
		}
	}
	// A unix socket needs no free port.
	socket := filepath.Join(dir, "s")
	cmd := exec.Command(binary, "--port", "0", "--unixsocket", socket, "--save", "", "--appendonly", "no", "--dir", dir)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	deadline := time.Now().Add(30 * time.Second)
	for {
		conn, err := respclient.Dial("unix", socket, 30*time.Second)
		if err == nil {
			t.Cleanup(func() { _ = conn.Close() })
			return conn, serverVersion(t, conn)
		}
		if time.Now().After(deadline) {
			t.Fatalf("redis-server does not answer: %v", err)
		}
		time.Sleep(10 * time.Millisecond) // wait for the socket
	}
}

func serverVersion(t *testing.T, conn *respclient.Conn) string {
	t.Helper()
	version, _ := call(t, conn, "HELLO").Lookup("version")
	return version.Text()
}

func call(t *testing.T, conn *respclient.Conn, line string) resp.Value {
	t.Helper()
	reply, err := conn.Do(line + "\r\n")
	if err != nil {
		t.Fatal(err)
	}
	return reply
}
