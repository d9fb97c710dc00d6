package proc

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/support/ports"
)

// Node is a raftkv process and its data directory, which persists across restarts.
type Node struct {
	ID, Raft, RESP, HTTP string
	Dir                  string // data directory
	Flags                []string
	Env                  []string // extra environment variables, as NAME=VALUE
	Binary               string   // defaults to the result of Build
	// TLS configures the node's clients; nil means plaintext. Set it before the first start.
	TLS *tls.Config
	// Password is the default user's password, if any.
	Password string
	// Keys, if set, gives the node another encryption key at each start.
	Keys *KeyRotation
	// Tiering, if set, gives the node another budget for data tiering at each start.
	Tiering *TieringRotation

	Process

	tb testing.TB

	mu     sync.Mutex
	client *redis.Client // guarded by mu
}

// NewNode returns an unstarted node with unique addresses. The process is killed when the test
// ends. A panic in the node's log fails the test, and a failed test prints the tail of the log.
func NewNode(tb testing.TB, id string, flags ...string) *Node {
	tb.Helper()
	dir := tb.TempDir()
	n := &Node{
		ID: id, Raft: ports.Free(tb), RESP: ports.Free(tb), HTTP: ports.Free(tb),
		Dir: filepath.Join(dir, "data"), Flags: flags,
		Process: Process{Name: id, LogPath: filepath.Join(dir, "log")},
		tb:      tb,
	}
	tb.Cleanup(func() {
		n.Kill()
		if err := n.CheckLog(); err != nil && !errors.Is(err, os.ErrNotExist) { // it may never have started
			tb.Error(err)
		}
		if tb.Failed() {
			tb.Logf("the end of %s's log:\n%s", n.ID, n.LogTail(15))
		}
	})
	return n
}

// longTimeouts precedes every node's own flags, so that a busy machine causes no election and no refusal. A test that
// measures a failover passes ShortTimeouts.
var longTimeouts = []string{"--network", "wan"}

// ShortTimeouts holds the flags for the timeouts that a user gets by default.
var ShortTimeouts = []string{"--network", "lan"}

// Start starts the process. The extra flags apply to this start only.
func (n *Node) Start(extra ...string) *Node {
	n.tb.Helper()
	if err := n.start(extra); err != nil {
		n.tb.Fatal(err)
	}
	return n
}

func (n *Node) start(extra []string) error {
	args := []string{"--node-id", n.ID, "--raft-addr", n.Raft, "--resp-addr", n.RESP, "--http-addr", n.HTTP, "--data-dir", n.Dir}
	binary := n.Binary
	if binary == "" {
		binary = Build(n.tb)
	}
	args = slices.Concat(args, longTimeouts, storeFlagsFor(binary), n.Keys.Flags(), n.Tiering.Flags())
	cmd := exec.Command(binary, append(append(args, n.Flags...), extra...)...)
	cmd.Env = append(Environ(), n.Env...)
	return n.Launch(cmd)
}

// Environ returns the test's environment without RAFTKV_ variables, because a node rejects unknown
// settings. It also omits TMPDIR, so that large temporary files go where they do by default.
func Environ() []string {
	return slices.DeleteFunc(os.Environ(), func(v string) bool {
		return strings.HasPrefix(v, "RAFTKV_") || strings.HasPrefix(v, "TMPDIR=")
	})
}

// Kill sends SIGKILL and waits for the process to exit. It is a no-op if the node is not running.
func (n *Node) Kill() {
	n.KillProcess()
	n.closeClient()
}

// Term sends SIGTERM and expects exit status 0. The node enforces its own 10 s shutdown limit by
// exiting with an error.
func (n *Node) Term() {
	n.tb.Helper()
	exited := n.Signal(syscall.SIGTERM)
	if exited == nil {
		n.tb.Fatalf("%s does not run", n.ID)
	}
	if err := n.Wait(Timeout); err != nil {
		n.tb.Fatalf("%s after SIGTERM: %v", n.ID, err)
	}
	n.closeClient()
}

// WaitReady waits until the node serves linearizable reads.
func (n *Node) WaitReady(limit time.Duration) *Node {
	n.tb.Helper()
	if err := n.Await(limit, n.Ready); err != nil {
		n.tb.Fatalf("%s is not ready within %s: %v", n.ID, limit, err)
	}
	return n
}

// WaitRekeyed waits until the files of a node with encryption need only its first key.
func (n *Node) WaitRekeyed() {
	n.tb.Helper()
	Eventually(n.tb, Timeout, n.ID+" has replaced its files", n.Rekeyed)
}

// AwaitLog waits until a line of the log contains all words. A node logs in the background, so a line may appear after
// the reply to the command that caused it.
func (n *Node) AwaitLog(tb testing.TB, words ...string) {
	tb.Helper()
	Eventually(tb, Timeout, fmt.Sprintf("%s logs %q", n.ID, words), func() error { return n.Logged(words...) })
}

// Ready returns nil if the node currently serves linearizable reads.
func (n *Node) Ready() error {
	if err := n.Exited(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, n.URL("/readyz"), nil)
	if err != nil {
		return err
	}
	client, done := n.HTTPClient()
	defer done()
	res, err := client.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return errors.New(res.Status)
	}
	return nil
}

// URL returns the URL of path on the node's HTTP port.
func (n *Node) URL(path string) string {
	scheme := "http"
	if n.TLS != nil {
		scheme = "https"
	}
	return scheme + "://" + n.HTTP + path
}

// HTTPClient returns a new client for the node's HTTP port, which the caller may modify, and a cleanup function.
func (n *Node) HTTPClient() (client *http.Client, done func()) {
	if n.TLS == nil {
		return new(http.Client), func() {}
	}
	trans := &http.Transport{TLSClientConfig: n.TLS}
	return &http.Client{Transport: trans}, trans.CloseIdleConnections
}

// Client returns a plain client of this node. It does not follow redirects or retry. It is
// closed when the test ends, and replaced after a kill.
func (n *Node) Client() *redis.Client {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.client == nil {
		n.client = n.newClient()
	}
	return n.client
}

func (n *Node) newClient() *redis.Client {
	return redis.NewClient(&redis.Options{Addr: n.RESP, MaxRetries: -1, DisableIdentity: true, DialTimeout: Timeout, ReadTimeout: Timeout, TLSConfig: n.TLS, Password: n.Password})
}

// SetPassword makes Client and Do log in with another password.
func (n *Node) SetPassword(password string) {
	n.Password = password
	n.closeClient()
}

func (n *Node) closeClient() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.client != nil {
		n.client.Close()
		n.client = nil
	}
}

// Do runs a command on this node. A node that has been without a leader may refuse a write on an older connection. Do
// then sends it on a new one, so that a test does not depend on how long an election took.
func (n *Node) Do(args ...any) (any, error) {
	ctx, cancel := context.WithTimeout(context.Background(), Timeout)
	defer cancel()
	reply, err := n.Client().Do(ctx, args...).Result()
	if redis.IsClusterDownError(err) && strings.HasSuffix(err.Error(), "connect again") {
		fresh := n.newClient()
		defer fresh.Close()
		return fresh.Do(ctx, args...).Result()
	}
	return reply, err
}

// MustDo is like Do but fails the test on error.
func (n *Node) MustDo(args ...any) any {
	n.tb.Helper()
	reply, err := n.Do(args...)
	if err != nil {
		n.tb.Fatalf("%s: %v: %v", n.ID, args, err)
	}
	return reply
}
