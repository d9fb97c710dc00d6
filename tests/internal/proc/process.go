package proc

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"sync"
	"syscall"
	"time"
)

// Process launches a server, and launches it again after it has exited. The tests, the chaos harness
// and the benchmarks all start their nodes with it, so it knows neither testing.TB nor a node's flags.
// Its methods are safe for concurrent use.
type Process struct {
	Name    string // used in error messages
	LogPath string // file to which stdout and stderr are appended
	// Spawn, if set, is called instead of cmd.Start, for example to start in a network namespace.
	Spawn func(cmd *exec.Cmd) error

	mu       sync.Mutex    // guards the fields below
	cmd      *exec.Cmd     // nil when not running
	exited   chan struct{} // closed when cmd exits
	logStart int64         // the offset in the log at which the latest run began
	paused   bool          // cmd has received SIGSTOP, and no SIGCONT since
	expected bool          // cmd is expected to exit
	exits    []Exit
}

// Exit describes how one run of a Process ended.
type Exit struct {
	Time     time.Time
	Err      error // nil for status 0
	Expected bool  // the exit followed SIGKILL, SIGTERM or ExpectExit
}

// Launch starts cmd. The kernel kills the child if the calling process dies.
func (p *Process) Launch(cmd *exec.Cmd) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cmd != nil {
		return fmt.Errorf("%s runs already", p.Name)
	}
	log, err := os.OpenFile(p.LogPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close() // the child has its own descriptor
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = dieWithParent()
	spawn := (*exec.Cmd).Start
	if p.Spawn != nil {
		spawn = p.Spawn
	}
	p.logStart = LogSize(p.LogPath)
	if err := spawn(cmd); err != nil {
		return fmt.Errorf("%s: %w", p.Name, err)
	}
	p.cmd, p.exited, p.expected = cmd, make(chan struct{}), false
	go p.reap(cmd)
	return nil
}

// reap waits for cmd to exit and records the exit.
func (p *Process) reap(cmd *exec.Cmd) {
	err := cmd.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.exits = append(p.exits, Exit{time.Now(), err, p.expected})
	p.cmd, p.paused = nil, false
	close(p.exited)
}

// Await polls ready until it returns nil. It gives up after limit, or as soon as the process exits.
func (p *Process) Await(limit time.Duration, ready func() error) error {
	var exited error
	err := Poll(limit, func() error {
		if exited = p.Exited(); exited != nil {
			return nil
		}
		return ready()
	})
	return errors.Join(exited, err)
}

// Signal sends sig and returns a channel that is closed when the process exits, or nil if the
// process is not running.
func (p *Process) Signal(sig os.Signal) <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cmd == nil {
		return nil
	}
	switch sig {
	case syscall.SIGKILL, syscall.SIGTERM:
		p.expected = true
	case syscall.SIGSTOP:
		p.paused = true
	case syscall.SIGCONT:
		p.paused = false
	}
	p.cmd.Process.Signal(sig) // fails only if the process has already exited
	return p.exited
}

// KillProcess sends SIGKILL and waits for the process to exit. It is a no-op if the process is not
// running.
func (p *Process) KillProcess() {
	if exited := p.Signal(syscall.SIGKILL); exited != nil {
		<-exited
	}
}

// Wait waits for the process to exit and returns its error, which is nil for status 0.
func (p *Process) Wait(limit time.Duration) error {
	p.mu.Lock()
	exited := p.exited
	p.mu.Unlock()
	if exited == nil {
		return errors.New("never started")
	}
	select {
	case <-exited:
		exits := p.Exits()
		return exits[len(exits)-1].Err
	case <-time.After(limit):
		return fmt.Errorf("still running after %s", limit)
	}
}

// ExpectExit marks the exit of the running process as expected, although no signal causes it.
func (p *Process) ExpectExit() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.expected = true
}

// Exits returns the exits so far, oldest first.
func (p *Process) Exits() []Exit {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.exits)
}

// Exited returns an error with the end of the log if the process is not running.
func (p *Process) Exited() error {
	if p.Running() {
		return nil
	}
	return fmt.Errorf("%s has exited: %s", p.Name, p.LogTail(3))
}

// Paused reports whether the process is stopped by SIGSTOP.
func (p *Process) Paused() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.paused
}

// Running reports whether the process is running, paused or not.
func (p *Process) Running() bool { return p.PID() != 0 }

// PID returns the process ID, or 0 if the process is not running.
func (p *Process) PID() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cmd == nil {
		return 0
	}
	return p.cmd.Process.Pid
}

// LogTail returns the last lines of the log.
func (p *Process) LogTail(lines int) string {
	text, err := os.ReadFile(p.LogPath)
	if err != nil {
		return err.Error()
	}
	all := bytes.Split(bytes.TrimSpace(text), []byte("\n"))
	return string(bytes.Join(all[max(0, len(all)-lines):], []byte("\n")))
}

// Logged returns nil if a line of the log contains all words.
func (p *Process) Logged(words ...string) error {
	text, err := os.ReadFile(p.LogPath)
	if err != nil {
		return err
	}
	for line := range bytes.Lines(text) {
		if !slices.ContainsFunc(words, func(word string) bool { return !bytes.Contains(line, []byte(word)) }) {
			return nil
		}
	}
	return fmt.Errorf("the log ends with %s", p.LogTail(3))
}

// CheckLog returns an error if the log contains a panic or a race report, or cannot be read.
func (p *Process) CheckLog() error {
	text, err := os.ReadFile(p.LogPath)
	for _, sign := range []string{"DATA RACE", "panic: ", "fatal error: "} {
		if at := bytes.Index(text, []byte(sign)); at >= 0 {
			err = errors.Join(err, fmt.Errorf("%s: %s", p.LogPath, text[at:min(len(text), at+4000)]))
		}
	}
	return err
}

// Rekeyed is CheckRekeyed for the output of the latest run.
func (p *Process) Rekeyed() error {
	p.mu.Lock()
	from := p.logStart
	p.mu.Unlock()
	return CheckRekeyed(p.LogPath, from)
}
