//go:build integration

package cluster

import (
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// wantHealth runs raftkv health with a node's address in the environment.
func wantHealth(t *testing.T, addr, flags string, code int, wantText string) {
	t.Helper()
	cmd := exec.Command(proc.Build(t), append([]string{"health"}, strings.Fields(flags)...)...)
	cmd.Env = append(proc.Environ(), "RAFTKV_HTTP_ADDR="+addr)
	out, _ := cmd.CombinedOutput()
	if got := cmd.ProcessState.ExitCode(); got != code || !strings.Contains(string(out), wantText) {
		t.Errorf("health %s: status %d, %q; want %d, %q", flags, got, out, code, wantText)
	}
}

func TestHealthReadsTheSettings(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, ca := range []string{"ours", "theirs"} {
		proc.Must(t, exec.Command(proc.Build(t), "certs", "--dir", filepath.Join(dir, ca), "--node-id", "node1", "--host", "kv.example").Run())
	}
	file := filepath.Join(dir, "node.yaml")
	settings := "requirepass: secret\ntls-cert-file: DIR/node1.crt\ntls-key-file: DIR/node1.key\ntls-ca-cert-file: DIR/ca.crt\n"
	proc.Must(t, os.WriteFile(file, []byte(strings.ReplaceAll(settings, "DIR", dir+"/ours")), 0o600))
	n := proc.NewNode(t, "node1", "--config", file).Start()
	_, port, _ := net.SplitHostPort(n.HTTP)
	wantHealth(t, "0.0.0.0:"+port, "--voter --wait 1m --config "+file, 0, "ready")
	wantHealth(t, n.HTTP, "--safe-to-stop --wait 1h --config "+file, 4, "needs 1 of 1 voters")
	wantHealth(t, n.HTTP, "--safe-to-stop --voter", 2, "cannot be combined")
	wantHealth(t, n.HTTP, "", 1, "TLS")
	// A rejected client certificate is no reason to restart the node.
	refused := " --tls-cert-file " + dir + "/theirs/node1.crt --tls-key-file " + dir + "/theirs/node1.key"
	wantHealth(t, n.HTTP, refused, 0, "ok")
	wantHealth(t, n.HTTP, "--ready"+refused, 1, n.HTTP)

	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer other.Close()
	wantHealth(t, other.Listener.Addr().String(), "", 1, "not from a RaftKV node")
	released := httptest.NewServer(http.NotFoundHandler())
	defer released.Close()
	wantHealth(t, released.Listener.Addr().String(), "--safe-to-stop", 4, "a release without this check")
	wantHealth(t, "127.0.0.1:0", "", 2, "port 0")
	wantHealth(t, n.HTTP, "--wait=-1s", 2, "negative")
}

// A node reports readiness to systemd, and is live, while it is still loading its snapshot.
func TestSystemdNotify(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "notify")
	systemd, err := net.ListenPacket("unixgram", path)
	proc.Must(t, err)
	defer systemd.Close()
	hear := func(want string) {
		t.Helper()
		proc.Must(t, systemd.SetDeadline(time.Now().Add(proc.Timeout)))
		got := make([]byte, 1024)
		size, _, err := systemd.ReadFrom(got)
		if string(got[:size]) != want {
			t.Fatalf("got %q, %v, want %q", got[:size], err, want)
		}
	}
	n := proc.NewNode(t, "node1")
	n.Env = []string{"NOTIFY_SOCKET=" + path}
	n.Start()
	listening := "READY=1\nSTATUS=Listening on " + n.RESP
	hear(listening)
	n.WaitReady(proc.Timeout).MustDo("SET", "k", "v")
	n.MustDo("RAFT.SNAPSHOT")
	n.Kill()
	finish := startLoading(t, n)
	hear(listening + ", and loading the data")
	wantHealth(t, n.HTTP, "", 0, "ok")
	wantHealth(t, n.HTTP, "--voter", 1, "not ready")
	finish()
	hear(listening)
	n.WaitReady(proc.Timeout).Term()
	hear("STOPPING=1\nSTATUS=Stopping")
}
