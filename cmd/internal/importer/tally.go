package importer

import "github.com/raftkv/raftkv/fsm/importstep"

// sortWindow returns how many bytes of an RDB file's keys are buffered for sorting, unless the whole file
// is held in memory (heldFile).
func sortWindow() int { return min(32<<20, memoryShare(16)) }

// keyTally sends keys and counts those that the cluster has stored. The cluster reports only the
// total number of failed commands, so keyTally samples that total before and after each run of
// consecutive keys. The zero value is ready to use.
type keyTally struct {
	// window limits the bytes that are held back for sorting during a run. It must be 0 if the
	// commands have relative TTLs, which a delay would extend.
	window int

	sent, rejected int64
	// held buffers at least the first keys of a run, until they fill a step. Starting a run sends a
	// step, so the start is delayed to leave the cluster unchanged if the source fails early.
	held         slotSorter
	added        int64 // total bytes of the commands passed to put
	running      bool
	failedBefore int64 // failure count at the start of the run
}

// put sends a command that stores one key.
func (t *keyTally) put(w *writer, c importstep.Command) error {
	size := argsSize(c.Args)
	t.sent++
	t.added += int64(size)
	if size > stepSize || t.running && t.window == 0 {
		if err := t.release(w, 0); err != nil {
			return err
		}
		return w.put(c)
	}
	if t.held.add(c); !t.running && t.held.size < stepSize {
		return nil
	}
	// Hold at most half of the input so far, so that the nodes are not idle while the window fills.
	return t.release(w, int(min(int64(t.window), t.added/2)))
}

// adopt takes over the n commands in keys, as if they had been passed to put. t must hold none.
func (t *keyTally) adopt(keys *slotSorter, n int64) {
	t.held, *keys = *keys, slotSorter{}
	t.sent += n
}

// flush ends the current run and waits until its keys are applied. It must be called before sending
// any other command, and before calling t.accepted.
func (t *keyTally) flush(w *writer) error {
	if !t.running && t.held.size == 0 {
		return nil
	}
	if err := t.release(w, 0); err != nil {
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

// release passes held keys to w until at most keep bytes remain. It starts a run if none is in
// progress.
func (t *keyTally) release(w *writer, keep int) (err error) {
	if !t.running {
		t.failedBefore, err = w.flush()
		t.running = err == nil
	}
	for err == nil && t.held.size > keep {
		if w.nextCommands = t.held.moveTo(w.nextCommands); w.full() {
			err = w.commit("")
		}
	}
	return err
}
