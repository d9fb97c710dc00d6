package proc

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"
)

// Process is a restartable server process. It does not depend on a testing.TB, so benchmark tools
// can use it too.
type Process struct {
	Name    string // used in error messages
	LogPath string // file to which stdout and stderr are appended

	mu     sync.Mutex
	cmd    *exec.Cmd     // guarded by mu; nil when not running
	exited chan struct{} // guarded by mu; closed when cmd exits
	status error         // result of the last run; set before exited is closed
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
	if err := cmd.Start(); err != nil {
		return err
	}
	exited := make(chan struct{})
	p.cmd, p.exited = cmd, exited
	go func() {
		err := cmd.Wait()
		p.mu.Lock()
		p.cmd, p.status = nil, err
		p.mu.Unlock()
		close(exited)
	}()
	return nil
}

// Signal sends sig and returns a channel that is closed when the process exits, or nil if the
// process is not running.
func (p *Process) Signal(sig os.Signal) <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cmd == nil {
		return nil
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
		return p.status
	case <-time.After(limit):
		return fmt.Errorf("still running after %s", limit)
	}
}

// Running reports whether the process is running.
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
