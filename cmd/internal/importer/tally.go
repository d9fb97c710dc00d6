package importer

import "github.com/raftkv/raftkv/fsm/importstep"

// keyTally counts the keys that the cluster has stored. The cluster reports only the total number
// of failed commands, so keyTally samples that total before and after each run of consecutive keys.
// The zero value is ready to use.
type keyTally struct {
	sent, rejected int64
	// held buffers the first keys of a run until they fill a step. Starting a run sends a step, so
	// the start is delayed to leave the cluster unchanged if the source fails early.
	held         []byte
	running      bool
	failedBefore int64 // failure count at the start of the run
}

// put sends a command that stores one key.
func (t *keyTally) put(w *writer, c importstep.Command) error {
	t.sent++
	if !t.running && len(t.held)+argsSize(c.Args) < stepSize {
		t.held = importstep.Append(t.held, c)
		return nil
	}
	if err := t.begin(w); err != nil {
		return err
	}
	return w.put(c)
}

// flush ends the current run and waits until its keys are applied. It must be called before sending
// any other command, and before calling t.accepted.
func (t *keyTally) flush(w *writer) error {
	if !t.running && t.held == nil {
		return nil
	}
	if err := t.begin(w); err != nil {
		return err
	}
	failed, err := w.flush()
	if err == nil {
		t.rejected, t.running = t.rejected+failed-t.failedBefore, false
	}
	return err
}

// accepted returns the number of keys that the cluster did not reject.
func (t *keyTally) accepted() int64 { return t.sent - t.rejected }

// begin starts a run with the held keys, unless a run is in progress.
func (t *keyTally) begin(w *writer) (err error) {
	if t.running {
		return nil
	}
	if t.failedBefore, err = w.flush(); err == nil {
		w.nextCommands, t.held, t.running = t.held, nil, true
	}
	return err
}
