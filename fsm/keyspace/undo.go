package keyspace

// A script that hits a limit must leave no writes behind. Between Begin and Undo or Commit, tables
// and values therefore save their old contents in an undo log (dict.UndoLog). A database's tables are
// always attached to the log. A collection or long string is attached on its first write, which is
// detected by its epoch predating Begin.

// savepoint is the state that Undo needs in addition to the undo log.
type savepoint struct {
	totals        [Databases]totals
	counter       uint64
	fieldExpiries int
	signals       int // length of the signal list
	notified      int
	written       int64 // the sum of Written over all earlier savepoints; see Mirror.Pinned
}

// Begin starts logging changes for Undo. Until Undo or Commit, only Txns may modify s.
func (s *Space) Begin() {
	s.log.Begin()
	s.epochs.Next()
	s.savepoint.written += int64(s.written)
	s.written, s.shared = 0, 0
	b := &s.savepoint
	b.fieldExpiries, b.counter = s.fieldExpiries, s.counter
	for i, d := range s.dbs {
		b.totals[i] = d.totals
	}
	if s.signals != nil {
		b.signals = len(s.signals.list)
	}
	if s.notified != nil {
		b.notified = len(s.notified.notified)
	}
}

// Written approximates the memory allocated by writes since Begin. Freed memory is not subtracted,
// because the undo log may retain it. The result is equal on every replica.
func (s *Space) Written() int { return s.written }

// Shared returns the number of bytes in Written that belong to copy-on-write copies. Those bytes
// are shared with the original value, so they took no time to write.
func (s *Space) Shared() int { return s.shared }

// The number of bytes added to Written by flushing or swapping a database, and by creating a key.
const (
	databasesCost = 2048
	creationCost  = 128
)

// Commit keeps the changes made since Begin.
func (s *Space) Commit() { s.log.Commit() }

// Undo rolls back all changes since Begin, including signals and notifications. Events are kept,
// because they only mean that a key may have changed. The version counter is kept, because caches
// identify values by version.
func (s *Space) Undo() {
	s.log.Undo()
	b := &s.savepoint
	s.fieldExpiries = b.fieldExpiries
	for i, d := range s.dbs {
		d.totals = b.totals[i]
	}
	if s.signals != nil {
		clear(s.signals.list[b.signals:])
		s.signals.list = s.signals.list[:b.signals]
	}
	if s.notified != nil {
		clear(s.notified.notified[b.notified:])
		s.notified.notified = s.notified.notified[:b.notified]
	}
}

// saveDatabases adds the database pointers and their creation buckets to the undo log.
func (s *Space) saveDatabases() {
	if !s.log.Active() {
		return
	}
	dbs := s.dbs
	var created [Databases][]uint64
	for i, d := range dbs {
		created[i] = d.created
	}
	s.log.OnUndo(func() {
		s.dbs = dbs
		for i, d := range dbs {
			d.created = created[i]
		}
	})
}

// track attaches an object that predates Begin to the undo log.
func (s *Space) track(o *object) {
	s.log.OnUndo(func() { o.size = o.value.Size() })
	o.value.Track(&s.log)
	o.epoch = s.epochs.Now()
}
