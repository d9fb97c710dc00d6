package keyspace

// A script that a limit ends must leave no writes behind. So between Begin and Undo or Keep,
// the tables and values note what they lose (dict.Log). A database's tables always know the
// log. A collection, or a long string, is told when it is first changed: its object is older
// than the epoch that Begin starts.

// before is what Undo needs besides the log.
type before struct {
	sums     [Databases]sums
	counter  uint64
	given    int
	signals  int // how many had gathered
	notified int
}

// Begin has all changes noted until Undo or Keep. Only Txns may change anything until then.
func (s *Space) Begin() {
	s.log.Begin()
	s.epochs.Next()
	s.written, s.shared = 0, 0
	b := &s.before
	b.given, b.counter = s.given, s.counter
	for i, d := range s.dbs {
		b.sums[i] = d.sums
	}
	if s.signals != nil {
		b.signals = len(s.signals.list)
	}
	if s.notified != nil {
		b.notified = len(s.notified.notified)
	}
}

// Written is about how much memory the writes since Begin have taken: keys, values, and what is
// noted of whole databases. What they free does not count, because Undo may need it. It is
// the same on all replicas.
func (s *Space) Written() int { return s.written }

// Shared is the part of Written that took no time to write, because copies share it with their sources.
func (s *Space) Shared() int { return s.shared }

// What a flush or a swap counts for, and the creation of a key, in bytes.
const (
	databasesCost = 2048
	creationCost  = 128
)

// Keep lets the changes since Begin stay.
func (s *Space) Keep() { s.log.Keep() }

// Undo takes back all changes since Begin, with their signals and notifications. Events stay:
// they only say that something may have changed. The version counter stays, too, because
// caches know values by their versions.
func (s *Space) Undo() {
	s.log.Undo()
	b := &s.before
	s.given = b.given
	for i, d := range s.dbs {
		d.sums = b.sums[i]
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

// noteDatabases has Undo bring back which databases there are, and what is known of absent
// keys in them.
func (s *Space) noteDatabases() {
	if !s.log.On() {
		return
	}
	dbs := s.dbs
	var created [Databases][]uint64
	for i, d := range dbs {
		created[i] = d.created
	}
	s.log.Note(func() {
		s.dbs = dbs
		for i, d := range dbs {
			d.created = created[i]
		}
	})
}

// track has the changes of an object noted that is older than Begin.
func (s *Space) track(o *object) {
	s.log.Note(func() { o.size = o.value.Size() })
	o.value.Track(&s.log)
	o.epoch = s.epochs.Now()
}
