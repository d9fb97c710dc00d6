// Package service provides what a traditional Unix service does for itself: moving to the
// background, giving up root, hiding secrets from ps, a PID file, a log that survives rotation and
// never blocks, a Unix domain socket, and a container's first process. It knows nothing about nodes.
package service

import (
	"bytes"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"sync"
)

// childVariable marks the process that Detach starts.
const childVariable = "_RAFTKV_DETACHED=1"

// readyMessage is the child's report of a successful start. Any other report is an error message.
const readyMessage = "\x00"

// maxReport limits the length of the child's report.
const maxReport = 64 << 10

// Detach runs this binary again in a new session, without a terminal, and passes state to Attach
// there. It returns once the child has started or failed. The child cannot simply parse its
// arguments again, because HideArgs has removed their secrets, and they may name pipes that have been read.
func Detach(state any) error {
	var encoded bytes.Buffer
	if err := gob.NewEncoder(&encoded).Encode(state); err != nil {
		return err
	}
	binary, err := os.Executable()
	if err != nil {
		return fmt.Errorf("daemonize: %w", err)
	}
	reports, childEnd, err := os.Pipe()
	if err != nil {
		return fmt.Errorf("daemonize: %w", err)
	}
	defer reports.Close()
	child := &exec.Cmd{
		Path: binary, Args: os.Args, Env: append(os.Environ(), childVariable),
		Stdin: &encoded, ExtraFiles: []*os.File{childEnd}, SysProcAttr: newSession(),
	}
	err = child.Start()
	childEnd.Close()
	if err != nil {
		return fmt.Errorf("daemonize: %w", err)
	}
	report, _ := io.ReadAll(io.LimitReader(reports, maxReport)) // a read error leaves the report incomplete
	if string(report) == readyMessage {
		return child.Process.Release()
	}
	if err := child.Wait(); len(report) == 0 {
		return fmt.Errorf("daemonize: the background process exited while starting: %v", err)
	}
	return errors.New(string(report))
}

// Parent is the process that is waiting in Detach.
type Parent struct {
	pipe *os.File
	once sync.Once
}

// Attach returns nil unless Detach started this process. Otherwise it decodes Detach's argument
// into state.
func Attach(environ []string, state any) (*Parent, error) {
	if !slices.Contains(environ, childVariable) {
		return nil, nil
	}
	const firstExtraFile = 3
	return &Parent{pipe: os.NewFile(firstExtraFile, "parent")}, gob.NewDecoder(os.Stdin).Decode(state)
}

// Report makes Detach return err. Only the first call has an effect, and none if p is nil.
func (p *Parent) Report(err error) {
	if p == nil {
		return
	}
	p.once.Do(func() {
		message := readyMessage
		if err != nil {
			message = err.Error()
		}
		_, _ = p.pipe.WriteString(message) // the parent may have been killed
		p.pipe.Close()
	})
}
