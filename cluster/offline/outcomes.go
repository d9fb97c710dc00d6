package offline

import (
	"bufio"
	"bytes"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/chunk"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/evict"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/resp"
)

// outcomes records which commands took effect when the log was first applied; the log itself does
// not show that. WATCH and evictions compare key versions, which come from a shared counter, and
// memory budgets depend on the data size. Skipping a command changes the versions and the size for
// all later entries.
type outcomes struct {
	first   uint64             // first index recorded
	entries map[uint64]outcome // by index; zero outcomes are omitted
}

type outcome struct {
	// notRun lists, in order, the commands that were aborted by WATCH, rejected for lack of memory,
	// deferred or postponed to a later entry, or not reached by their chain.
	notRun []commandPosition
	// blocked lists the commands that stopped a chain because they found no data, and those for which
	// wasDeclined is true. They must have no effect in the replay, but each has used a random seed.
	blocked []commandPosition
	// outOfMemory lists the scripts that failed with an OOM error. They must run again, because a
	// later EVALSHA may need them in the script cache.
	outOfMemory []commandPosition
	// rolledBack lists the scripts that reached a limit. They too must run again.
	rolledBack []commandPosition
	// evicted lists the eviction candidates that no longer existed once the entry had been applied.
	evicted []evict.Victim
	// failed counts the commands that ran and returned an error.
	failed int
}

// commandPosition locates a command in a batch.
type commandPosition struct{ proposal, command int }

// caller returns the command's Caller, adding one if necessary. The decoder gives each command its
// own.
func (c commandPosition) caller(b *entry.Batch) *entry.Caller {
	cmd := &b.Proposals[c.proposal].Commands[c.command]
	if cmd.Caller == nil {
		cmd.Caller = &entry.Caller{}
	}
	return cmd.Caller
}

// apply applies an entry unchanged and records its outcome.
func (o *outcomes) apply(m *fsm.Machine, at fsm.Position, b *entry.Batch) {
	if at.Index < o.first {
		m.Apply(at, b, nil)
	} else if out := observe(m, at, b); len(out.notRun)+len(out.evicted)+out.failed > 0 {
		o.entries[at.Index] = out
	}
}

// observe applies an entry and derives its outcome from the replies.
func observe(m *fsm.Machine, at fsm.Position, b *entry.Batch) (out outcome) {
	writers := make([]*resp.Writer, len(b.Proposals))
	for i := range writers {
		writers[i] = resp.NewWriter(2, nil)
	}
	cut := m.Apply(at, b, writers)
	stopped := map[uint64]bool{} // by chain
	for i := range b.Proposals {
		p := &b.Proposals[i]
		if evict.IsProposal(p) {
			out.evicted = append(out.evicted, missingVictims(m, evict.Victims(p))...)
			continue
		}
		replies, ran := commandReplies(p, writers[i].Bytes())
		_, isChunk := chunk.Of(p)
		applied, deferred := cut.Defers(b, i)
		for j := range p.Commands {
			// ours is set if an error reply comes from the server. A script's own error can imitate any text.
			ours := j < len(replies) && !p.Commands[j].ScriptError
			switch {
			case p.Chain != 0 && p.Commands[j].Unserved:
				if !stopped[p.Chain] && foundNoData(m, p, j) {
					out.failed++ // the skippedCommand that replaces it in the replay fails too
					out.blocked = append(out.blocked, commandPosition{i, j})
				} else {
					out.notRun = append(out.notRun, commandPosition{i, j})
				}
				stopped[p.Chain] = true
			case !ran, p.Commands[j].Postponed, deferred && j >= applied, ours && isRejection(replies[j]) && !p.Commands[j].RolledBack:
				out.notRun = append(out.notRun, commandPosition{i, j})
			case p.Commands[j].RolledBack:
				out.failed++
				out.rolledBack = append(out.rolledBack, commandPosition{i, j})
			case !isChunk && ours && wasDeclined(replies[j]):
				out.failed++
				out.blocked = append(out.blocked, commandPosition{i, j})
			case j < len(replies) && replies[j].Kind == resp.KindError:
				out.failed++
				if p.Commands[j].SawOOM || ours && bytes.HasPrefix(replies[j].Str, []byte(resp.ErrOOM)) {
					out.outOfMemory = append(out.outOfMemory, commandPosition{i, j})
				}
			}
		}
	}
	return out
}

// foundNoData reports whether command j of p, which has stopped its chain, did so because it ran and found no data. The
// command did not run if other clients were blocked on its keys, or if its slot was not served.
func foundNoData(m *fsm.Machine, p *entry.Proposal, j int) (ran bool) {
	m.Takes(&entry.Proposal{Commands: p.Commands[j : j+1]}, func(_ int, key []byte) {
		shards, slot := m.Shards(), resp.Slot(key)
		ran = !p.Blocked && (shards.Settled(slot) || shards.Access(slot) == shard.Served)
	})
	return ran
}

// commandReplies splits a proposal's reply into per-command replies. ran is false for an aborted
// transaction. A final chunk counts as a single command that represents the whole reassembled
// proposal.
func commandReplies(p *entry.Proposal, reply []byte) (replies []resp.Value, ran bool) {
	reader := resp.NewReader(bufio.NewReaderSize(bytes.NewReader(reply), min(len(reply), 4096)))
	for value, err := reader.Read(); err == nil; value, err = reader.Read() {
		replies = append(replies, value)
	}
	if _, chunk := chunk.Of(p); chunk { // a deferred chunk has no reply
		return replies, len(reply) > 0 && string(reply) != "*-1\r\n"
	}
	if p.Atomic && len(replies) == 1 {
		return replies[0].Elems, replies[0].Kind == resp.KindArray
	}
	return replies, true
}

// isRejection reports whether reply means that the entry's budget prevented the command from
// running. Errors raised inside a script do not count: their text differs, and the script may
// already have written.
func isRejection(reply resp.Value) bool {
	text := resp.Error(reply.Str)
	return reply.Kind == resp.KindError && (text == resp.ErrOOM ||
		text == resp.ErrGrowth || text == resp.ErrTransactionSteps ||
		bytes.HasPrefix(reply.Str, []byte("EXECABORT ")))
}

// wasDeclined reports whether reply means that the command had no effect because of what the script cache or the stored
// idempotent replies held. The command might succeed in a replay, where no memory limit applies to either.
func wasDeclined(reply resp.Value) bool {
	text := resp.Error(reply.Str)
	return reply.Kind == resp.KindError && (text == fsm.ErrNoScript || text == resp.ErrTooManyIdempotencyKeys || text == resp.ErrSeqTooOld)
}

// missingVictims returns copies of the victims that no longer exist in m.
func missingVictims(m *fsm.Machine, victims []evict.Victim) (gone []evict.Victim) {
	m.WithCandidates(func(keys *evict.Candidates) {
		for _, v := range victims {
			if _, stored := keys.Find(v.DB, v.Key); !stored {
				gone = append(gone, evict.Victim{DB: v.DB, Key: bytes.Clone(v.Key)})
			}
		}
	})
	return gone
}
