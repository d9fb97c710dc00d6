//go:build integration

package security

import (
	"context"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/executable"
)

const (
	protected = "protected mode"
	// outside is a non-loopback address in an otherwise empty network namespace.
	outside = "192.0.2.7"
)

// TestProtectedMode checks that a node without a password serves only local clients. It runs in its
// own network namespace, because the node listens beyond loopback.
func TestProtectedMode(t *testing.T) {
	t.Parallel()
	standalone(t, protected, "a start without a password", func(t *testing.T) (string, string) {
		for _, flag := range []string{"--resp-addr", "--http-addr"} {
			n := proc.NewNode(t, "node1")
			n.Start(flag, "0.0.0.0:1", flag[:len("--resp-")]+"advertise", "127.0.0.1:1")
			if err := n.Wait(proc.Timeout); err == nil || !strings.Contains(n.LogTail(1), flag+" 0.0.0.0:1 can be reached from other machines and no password is set") {
				t.Errorf("%s: %v, %s", flag, err, n.LogTail(1))
			}
		}
		return "--resp-addr or --http-addr 0.0.0.0", "does not start: … no password is set"
	})
	standalone(t, protected, "a password that was taken away", func(t *testing.T) (string, string) {
		n := proc.NewNode(t, "node1")
		n.Binary = insideNamespace(t)
		n.Env = append(n.Env, "RAFTKV_REQUIREPASS="+password)
		_, resp, _ := net.SplitHostPort(n.RESP)
		_, web, _ := net.SplitHostPort(n.HTTP)
		n.Flags = append(n.Flags, "--resp-advertise", n.RESP, "--http-advertise", n.HTTP)
		n.Start("--resp-addr", "0.0.0.0:"+resp, "--http-addr", "0.0.0.0:"+web)
		n.AwaitLog(t, "node started")
		expect := func(host, port, say, want string) {
			t.Helper()
			if got := sendInNamespace(t, n, host, port, say); !strings.HasPrefix(got, want) {
				t.Errorf("%s: %.60q: %q, want %q", host, say, got, want)
			}
		}
		get := "GET /key/k HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n"
		expect(outside, resp, "PING\r\nQUIT\r\n", noAuth)
		expect(outside, web, get, "HTTP/1.1 401 ")
		expect("127.0.0.1", resp, "AUTH "+password+"\r\nCONFIG SET requirepass \"\"\r\nQUIT\r\n", "+OK\r\n+OK\r\n")
		expect(outside, resp, "PING\r\nQUIT\r\n", "-DENIED Redis is running in protected mode ")
		expect(outside, web, get, "HTTP/1.1 403 ")
		expect(outside, web, strings.Replace(get, "/key/k", "/healthz", 1), "HTTP/1.1 200 ")
		expect("127.0.0.1", resp, "PING\r\nQUIT\r\n", "+PONG\r\n")
		expect("127.0.0.1", web, get, "HTTP/1.1 404 ")
		return "CONFIG SET requirepass \"\", then RESP and HTTP from an address that is not loopback", "-DENIED … protected mode, 403; loopback is served"
	})
}

// insideNamespace returns a launcher that runs raftkv in a new network namespace with a
// non-loopback address.
func insideNamespace(t *testing.T) string {
	t.Helper()
	if err := exec.Command("unshare", "-n", "sh", "-c", "ip link set lo up && command -v nsenter bash").Run(); err != nil {
		t.Fatalf("creating a network namespace needs root, and ip, nsenter and bash (run make deps): %v", err)
	}
	path := filepath.Join(t.TempDir(), "raftkv")
	inner := fmt.Sprintf(`ip link set lo up && ip address add %s/32 dev lo && exec %s "$@"`, outside, proc.Build(t))
	proc.Must(t, executable.Write(path, "#!/bin/sh\nexec unshare -n sh -c '"+inner+"' raftkv \"$@\"\n"))
	return path
}

// sendInNamespace sends bytes to a port in n's namespace and returns the response up to EOF.
func sendInNamespace(t *testing.T, n *proc.Node, host, port, say string) string {
	t.Helper()
	late, cancel := context.WithTimeout(ctx, proc.Timeout)
	defer cancel()
	script := fmt.Sprintf("exec 3<>/dev/tcp/%s/%s && cat >&3 && cat <&3", host, port)
	cmd := exec.CommandContext(late, "nsenter", fmt.Sprintf("--net=/proc/%d/ns/net", n.PID()), "bash", "-c", script)
	cmd.Stdin = strings.NewReader(say)
	out, err := cmd.Output()
	if err != nil && len(out) == 0 {
		t.Fatalf("%s:%s: %v", host, port, err)
	}
	return string(out)
}
