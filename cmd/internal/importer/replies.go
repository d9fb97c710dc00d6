package importer

import (
	"fmt"
	"slices"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/importstep"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
)

// Clients may retry while a load runs, and after it was interrupted. A stored reply tells its client that the write is in
// the data, so the replies are sent last, and only if everything else was loaded. Until then a session's retry gets
// NOSESSION, which leaves the outcome open. An unknown idempotency key would instead run again, on top of a key that may
// already have its effect. Idempotency keys are therefore reserved before their keys are sent, and answer UNKNOWN.

// maxRepliesInMemory is how many bytes of replies wait in memory. The rest wait in a temporary file.
const maxRepliesInMemory = 8 << 20

// heldReplies holds a file's payloads of sessions and idempotency keys until its keys are loaded.
type heldReplies struct {
	first [][]byte
	size  int        // of all payloads
	rest  *spoolFile // may be nil
	err   error      // from writing rest

	checked bool // Load.checkReplies has run
	skipped bool // the user was notified that they are skipped
}

func (h *heldReplies) add(payload []byte, scratchDir string) {
	if h.size += len(payload); h.size <= maxRepliesInMemory {
		h.first = append(h.first, slices.Clone(payload))
		return
	}
	if h.rest == nil && h.err == nil {
		h.rest, h.err = newSpoolFile(scratchDir)
	}
	if h.err == nil {
		h.err = h.rest.add(payload)
	}
}

// each calls fn with the payloads in order, up to the first error.
func (h *heldReplies) each(fn func(payload []byte) error) error {
	for _, payload := range h.first {
		if err := fn(payload); err != nil {
			return err
		}
	}
	if h.rest == nil {
		return nil
	}
	for payload, err := range h.rest.parts() {
		if err == nil {
			err = fn(payload)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// release drops the payloads, and resets h.
func (h *heldReplies) release() {
	if h.rest != nil {
		h.rest.close()
	}
	*h = heldReplies{}
}

// isReplies reports whether r holds some of a backup's sessions and idempotency keys.
func isReplies(r *rdb.Record) bool { return r.What == rdb.Aux && string(r.Key) == rdbfile.AuxReplies }

// holdReplies keeps a payload for sendReplies, and reserves its idempotency keys. A load of only some keys omits them.
func (l *Load) holdReplies(payload []byte) error {
	if l.NoKeys || !l.unfiltered() {
		return nil
	}
	if err := l.checkReplies(); err != nil || l.replies.skipped {
		return err
	}
	l.replies.add(payload, l.ScratchDir)
	if reserved := rdbfile.Reservations(payload); len(reserved) > 0 {
		return l.putReplies(reserved)
	}
	return nil
}

// checkReplies skips the replies if the cluster cannot take them from this user. Only its first call has an effect.
func (l *Load) checkReplies() error {
	if l.replies.checked {
		return nil
	}
	if l.replies.checked = true; l.conv.version != 0 && l.conv.version < feature.RestoredReplies {
		l.skipReplies("the cluster must first be finalized with raftkv upgrade")
		return nil
	}
	for _, t := range l.targets {
		err := t.checkStep(l.w.home().ctx, "RUN", string(importstep.Append(nil, importstep.Replies(nil))))
		if client.Code(err) == "NOPERM" {
			l.skipReplies("this user may not write all keys")
			return nil
		} else if err != nil {
			return err
		}
	}
	return nil
}

// sendReplies sends the held replies and waits for them. All other steps must have been applied.
func (l *Load) sendReplies() error {
	switch {
	case l.replies.size == 0:
		return nil
	case l.replies.err != nil:
		l.skipReplies(fmt.Sprintf("they do not fit into a temporary file (%v); set TMPDIR", l.replies.err))
		return nil
	case l.conv.skipped+l.w.total("failed")+l.w.total("kept") > 0:
		l.skipReplies("some of its data was not loaded, so their replies could confirm writes that are missing")
		return nil
	}
	if err := l.replies.each(l.putReplies); err != nil {
		return err
	}
	return l.w.flush()
}

// putReplies sends a payload to all groups, which each keep the replies of their slots.
func (l *Load) putReplies(payload []byte) error {
	if err := l.w.flushKeys(); err != nil {
		return err
	}
	return l.w.each(func(g *route) error {
		err := g.put(importstep.Replies(payload))
		if err == nil && l.w.sharded() && g == l.w.home() { // other groups end a session that the home group does not know
			_, err = g.flush()
		}
		return err
	})
}

func (l *Load) skipReplies(why string) {
	l.out.printf("Warning: skipping the file's sessions and idempotency keys, because %s.", why)
	l.replies.skipped = true
}
