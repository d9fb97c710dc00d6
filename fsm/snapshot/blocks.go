package snapshot

import (
	"fmt"
	"slices"

	"github.com/raftkv/raftkv/fsm/keyspace"
)

// maxBlockChunks limits the chunks of a block that is buffered for another core. A longer block holds
// a large value, and is decoded as it is read.
const maxBlockChunks = 32

// blockJob decodes one block on another goroutine. Jobs are reused, with their buffers.
type blockJob struct {
	frames []frame
	keys   keyDecoder
}

// database reads a database section. Before feature.SnapshotBlocks, the section is a single block.
func (l *loader) database() {
	db := l.readDBNumber(0)
	if l.omitKeys {
		l.skipBlocks()
		return
	}
	want := l.uvarint()
	l.Space.ExpectKeys(want)
	l.keys.db = db
	l.keys.block()
	for l.flags&flagLast == 0 {
		l.nextBlock()
	}
	l.jobs.Wait()
	if l.keys.finishing = true; !l.reserveLarge(keyspace.IndexMemory(l.keys.run)) {
		return
	}
	l.keys.finishing = false
	if got := l.keys.run.Finish(db); uint64(got) != want {
		l.corrupt(fmt.Sprintf("database %d has %d keys instead of %d", db, got, want))
	}
}

func (l *loader) skipBlocks() {
	for l.skipSection(); l.flags&flagLast == 0; l.skipSection() {
		l.flags = 0
	}
}

// nextBlock decodes the block that follows, or starts a job that does.
func (l *loader) nextBlock() {
	l.flags = 0
	if l.serial {
		l.keys.block()
		return
	}
	job := l.idleJob()
	if !l.buffer(job) {
		l.jobs.Wait() // earlier keys come first
		l.ahead = job.frames
		l.keys.block()
		l.idle = append(l.idle, job)
		return
	}
	keys := &job.keys
	keys.db, keys.ahead, keys.flags = l.keys.db, job.frames, 0
	l.jobs.Add(keys.block, func() { l.collect(job) })
}

func (l *loader) idleJob() *blockJob {
	if n := len(l.idle); n > 0 {
		job := l.idle[n-1]
		l.idle = l.idle[:n-1]
		return job
	}
	return &blockJob{keys: l.newKeyDecoder(new(chunkReader))}
}

func (l *loader) newKeyDecoder(from *chunkReader) keyDecoder {
	newRun := (*keyspace.Space).NewRun
	if l.discard {
		newRun = (*keyspace.Space).NewValidator
	}
	return keyDecoder{chunkReader: from, run: newRun(l.Space), counter: l.counter, discard: l.discard, thin: l.frames.thin}
}

// buffer reads chunks into job and reports whether they are a whole block.
func (l *loader) buffer(job *blockJob) (whole bool) {
	for n := range maxBlockChunks {
		job.frames = slices.Grow(job.frames[:n], 1)[:n+1]
		f := &job.frames[n]
		if err := l.frames.next(f); err != nil {
			l.fail(err)
			return false
		}
		if f.flags&(flagLast|flagBlockEnd) != 0 {
			l.flags, l.offset = f.flags, f.end
			return true
		}
	}
	return false
}

// collect appends the keys of a finished job to the database.
func (l *loader) collect(job *blockJob) {
	switch {
	case l.err != nil:
	case job.keys.err != nil:
		l.fail(job.keys.err)
	default:
		if err := l.keys.run.Join(job.keys.run); err != nil {
			l.fail(corruptAt(job.keys.offset, fmt.Sprintf("database %d: %v", job.keys.db, err)))
		}
		l.idle = append(l.idle, job)
	}
}
