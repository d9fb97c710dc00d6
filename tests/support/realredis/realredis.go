// Package realredis runs real Redis servers as references for tests.
package realredis

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/raftkv/raftkv/tests/support/respclient"
)

// ErrUnavailable indicates that the requested Redis version is not installed.
var ErrUnavailable = errors.New("no such Redis")

// Reference is a Redis version to compare against.
type Reference struct {
	Name    string // "7.2"
	version string // redis_version in INFO
	find    func() (path string, err error)
	flags   []string
	debugs  bool // DEBUG is always enabled and has no setting
}

var (
	// Followed is the version that RaftKV follows. Debian has no Redis 7.2, so this is its fork
	// Valkey 8.0, which gives the same replies and reports version 7.2.4.
	Followed = &Reference{Name: "7.2", version: "7.2.4", find: findValkey, flags: []string{"--extended-redis-compatibility", "yes"}}
	// Former is the version before Followed. tests/compat lists their differences.
	Former = &Reference{Name: "7.0", version: "7.0.15", find: findRedis}
)

// findRedis locates redis-server or redis-check-rdb, which is the same binary.
func findRedis() (string, error) {
	for _, name := range []string{"redis-server", "redis-check-rdb"} {
		if path, err := exec.LookPath(name); err == nil {
			return path, nil
		}
	}
	return "", errors.New("run make deps")
}

// Command returns an unstarted command that runs the server. It returns ErrUnavailable if the
// server is not installed.
func (ref *Reference) Command(args ...string) (*exec.Cmd, error) {
	path, err := ref.find()
	if err != nil {
		return nil, fmt.Errorf("%w %s here: %w", ErrUnavailable, ref.Name, err)
	}
	// The binary chooses its mode from argv[0].
	return &exec.Cmd{Path: path, Args: slices.Concat([]string{"redis-server"}, args, ref.flags)}, nil
}

// Server is a redis-server on a Unix socket, with persistence disabled.
type Server struct {
	Socket  string
	Addr    string // TCP address, if started by Listen
	Dir     string // where it writes files
	version string
	cmd     *exec.Cmd
	log     bytes.Buffer  // safe to read once done is closed
	done    chan struct{} // closed when the process exits
}

// Start starts the Followed version.
func Start(flags ...string) (*Server, error) { return Followed.Start(flags...) }

// Start starts a server. The error is ErrUnavailable if this version is not installed.
func (ref *Reference) Start(flags ...string) (*Server, error) {
	path, err := ref.find()
	if err != nil {
		return nil, fmt.Errorf("%w %s here: %w", ErrUnavailable, ref.Name, err)
	}
	dir, err := os.MkdirTemp("", "redis") // keep it short: socket paths are limited in length
	if err != nil {
		return nil, err
	}
	r := &Server{Socket: filepath.Join(dir, "s"), Dir: dir, version: ref.version, done: make(chan struct{})}
	r.cmd = &exec.Cmd{Path: path, Stdout: &r.log, Stderr: &r.log}
	r.cmd.Args = slices.Concat([]string{"redis-server", "--port", "0", "--unixsocket", r.Socket, "--save", "", "--appendonly", "no",
		"--dir", dir}, ref.flags, flags)
	if !ref.debugs {
		r.cmd.Args = slices.Insert(r.cmd.Args, 1, "--enable-debug-command", "yes")
	}
	if err := r.cmd.Start(); err != nil {
		os.RemoveAll(dir)
		return nil, err
	}
	go func() {
		_ = r.cmd.Wait()
		close(r.done)
	}()
	if err := r.ready(); err != nil {
		r.Stop()
		return nil, fmt.Errorf("%w\n%s", err, r.log.Bytes()) // the process has exited, so the log is safe to read
	}
	return r, nil
}

// ready waits until the server responds and verifies its version.
func (r *Server) ready() error {
	retry, last := time.NewTicker(5*time.Millisecond), time.After(time.Minute)
	defer retry.Stop()
	for {
		c, err := r.Dial()
		if err == nil {
			defer c.Close()
			info, err := c.Do([][]byte{[]byte("INFO"), []byte("server")})
			if err == nil && !bytes.Contains(info, []byte("redis_version:"+r.version+"\r")) {
				err = fmt.Errorf("%w: %s is not %s", ErrUnavailable, r.cmd.Path, r.version)
			}
			return err
		}
		select {
		case <-r.done:
			return fmt.Errorf("redis-server exited: %w", err)
		case <-last:
			return fmt.Errorf("redis-server does not answer: %w", err)
		case <-retry.C:
		}
	}
}

// WaitLog waits for an exiting server and returns its log.
func (r *Server) WaitLog() string {
	<-r.done
	return r.log.String()
}

// Stop stops the server and removes its files.
func (r *Server) Stop() {
	_ = r.cmd.Process.Kill()
	<-r.done
	os.RemoveAll(r.Dir)
}

// Conn is a connection that batches its commands and returns replies as raw bytes.
type Conn struct {
	conn   *respclient.Conn
	unsent strings.Builder
}

// Dial connects to the server.
func (r *Server) Dial() (*Conn, error) {
	c, err := respclient.Dial("unix", r.Socket, 5*time.Minute) // a random BITOP of many long strings can take over a minute
	if err != nil {
		return nil, err
	}
	return &Conn{conn: c}, nil
}

// Close closes the connection.
func (c *Conn) Close() { c.conn.Close() }

// Send buffers a command. Receive flushes the buffer.
func (c *Conn) Send(args ...[]byte) error {
	_, err := c.unsent.WriteString(respclient.Encode(args...))
	return err
}

// Flush writes buffered commands.
func (c *Conn) Flush() error {
	if c.unsent.Len() == 0 {
		return nil
	}
	defer c.unsent.Reset()
	return c.conn.Send(c.unsent.String())
}

// Receive returns the next reply verbatim.
func (c *Conn) Receive() ([]byte, error) {
	if err := c.Flush(); err != nil {
		return nil, err
	}
	return c.conn.ReceiveRaw()
}

// Do sends a command and returns its reply.
func (c *Conn) Do(args [][]byte) ([]byte, error) {
	if err := c.Send(args...); err != nil {
		return nil, err
	}
	return c.Receive()
}

// Elements splits a raw array reply into its raw elements. ok is false if raw is not an array.
func Elements(raw []byte) (elements [][]byte, ok bool) {
	if len(raw) == 0 || raw[0] != '*' || bytes.HasPrefix(raw, []byte("*-1")) {
		return nil, false
	}
	in := bufio.NewReader(bytes.NewReader(raw))
	line, err := in.ReadBytes('\n')
	if err != nil {
		return nil, false
	}
	n, err := strconv.Atoi(string(bytes.TrimSpace(line[1:])))
	for range n {
		var e bytes.Buffer
		if err != nil || respclient.CopyValue(&e, in) != nil {
			return nil, false
		}
		elements = append(elements, e.Bytes())
	}
	return elements, err == nil
}
