package importer

import "github.com/raftkv/raftkv/fsm/work"

// keyTally counts the keys that the cluster has stored. The cluster reports only how many commands
// have failed, so the tally reads that number before and after each run of keys. The zero value is
// ready for use.
type keyTally struct {
	sent, rejected int64
	running        bool  // the writer's latest command was a key
	failedBefore   int64 // when the run began
}

// put sends the command that stores a key.
func (t *keyTally) put(w *writer, c work.Command) (err error) {
	if !t.running {
		if t.failedBefore, err = failures(w); err != nil {
			return err
		}
		t.running = true
	}
	t.sent++
	return w.put(c)
}

// settle waits for the keys that were sent. Call it before any other command that can fail, and
// before accepted.
func (t *keyTally) settle(w *writer) error {
	if !t.running {
		return nil
	}
	failed, err := failures(w)
	if err == nil {
		t.rejected, t.running = t.rejected+failed-t.failedBefore, false
	}
	return err
}

// accepted is how many keys the cluster has not rejected.
func (t *keyTally) accepted() int64 { return t.sent - t.rejected }

// failures waits for all of a writer's commands, and returns how many have failed.
func failures(w *writer) (int64, error) {
	if len(w.work) > 0 {
		if err := w.commit(""); err != nil {
			return 0, err
		}
	}
	err := w.sync()
	return number(w.reply, "failed"), err
}
