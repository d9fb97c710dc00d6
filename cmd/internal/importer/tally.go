package importer

import "github.com/raftkv/raftkv/fsm/work"

// keyTally counts the keys that the cluster has stored. The cluster reports only how many commands
// have failed, so the tally reads that number before and after each run of keys. The zero value is
// ready for use.
type keyTally struct {
	sent, rejected int64
	// held has the first keys of a run, until they fill a step. Beginning the run sends a step, and
	// a source that fails before that must leave the cluster unchanged.
	held         []byte
	running      bool
	failedBefore int64 // when the run began
}

// put sends the command that stores a key.
func (t *keyTally) put(w *writer, c work.Command) error {
	t.sent++
	if !t.running && len(t.held)+size(c.Args) < stepSize {
		t.held = work.Append(t.held, c)
		return nil
	}
	if err := t.begin(w); err != nil {
		return err
	}
	return w.put(c)
}

// settle waits for the keys that were put. Call it before any other command, and before accepted.
func (t *keyTally) settle(w *writer) error {
	if !t.running && t.held == nil {
		return nil
	}
	if err := t.begin(w); err != nil {
		return err
	}
	failed, err := failures(w)
	if err == nil {
		t.rejected, t.running = t.rejected+failed-t.failedBefore, false
	}
	return err
}

// accepted is how many keys the cluster has not rejected.
func (t *keyTally) accepted() int64 { return t.sent - t.rejected }

// begin starts a run with the held keys, unless one is running.
func (t *keyTally) begin(w *writer) (err error) {
	if t.running {
		return nil
	}
	if t.failedBefore, err = failures(w); err == nil {
		w.work, t.held, t.running = t.held, nil, true
	}
	return err
}

// failures sends and waits for all of a writer's commands, and returns how many have failed.
func failures(w *writer) (int64, error) {
	err := w.commit("")
	if err == nil {
		err = w.sync()
	}
	return number(w.reply, "failed"), err
}
