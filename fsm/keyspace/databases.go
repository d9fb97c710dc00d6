package keyspace

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/entry"
)

// A database beyond the base databases is created when the writer first changes it, so an unused number costs
// nothing. A snapshot omits those without state, so nothing replicated may depend on whether an empty one exists.

// The bounds of the number of databases.
const (
	BaseDatabases = entry.BaseDatabases
	MaxDatabases  = entry.MaxDatabases
)

// IsDBNumber reports whether db is valid under some setting. Any Space can be read at such a number.
func IsDBNumber(db int) bool { return uint(db) < MaxDatabases }

// Databases returns the number of databases that clients may use. An offline Space accepts any number.
func (s *Space) Databases() int {
	if s.offline {
		return MaxDatabases
	}
	return s.databases
}

// HasDB reports whether db is a valid database number. A log entry may hold an invalid number.
func (s *Space) HasDB(db int) bool { return uint(db) < BaseDatabases || uint(db) < uint(s.Databases()) }

// HasDB is like Space.HasDB.
func (v *View) HasDB(db int) bool { return v.space.HasDB(db) }

// EachDB yields, in ascending order, the numbers of the base databases and of all others that store a key. yield
// may write to the databases that it has been given.
func (s *Space) EachDB(yield func(db int) bool) {
	for db := range BaseDatabases {
		if !yield(db) {
			return
		}
	}
	for _, d := range s.extraDBs() {
		if d.keys.Len() > 0 && !yield(d.number) {
			return
		}
	}
}

// EachDB is like Space.EachDB.
func (v *View) EachDB(yield func(db int) bool) { v.space.EachDB(yield) }

// HighestDB returns the highest number that EachDB yields.
func (s *Space) HighestDB() int {
	for _, d := range slices.Backward(s.extraDBs()) {
		if d.keys.Len() > 0 {
			return d.number
		}
	}
	return BaseDatabases - 1
}

// extraDBs returns the databases beyond the base, in ascending order.
func (s *Space) extraDBs() []*database {
	if s.mirror != nil {
		return s.mirror.copyAll()
	}
	return s.dbs[BaseDatabases:]
}

func compareNumber(d *database, db int) int { return d.number - db }

// search returns the index of the first database whose number is at least db, and whether it is db.
func (s *Space) search(db int) (i int, found bool) {
	if db < len(s.dbs) && s.dbs[db].number == db || db < BaseDatabases { // no lower number is unused
		return db, true
	}
	i, found = slices.BinarySearchFunc(s.dbs[BaseDatabases:], db, compareNumber)
	return BaseDatabases + i, found
}

// db returns a database for reading.
func (s *Space) db(db int) *database {
	if db < BaseDatabases {
		return s.dbs[db]
	}
	return s.extraDB(db, false)
}

// open returns a database for writing. Only the writer may call it.
func (s *Space) open(db int) *database {
	if db < BaseDatabases {
		return s.dbs[db]
	}
	return s.extraDB(db, true)
}

func (s *Space) extraDB(db int, create bool) *database {
	if s.mirror != nil {
		return s.mirror.copyOf(db)
	}
	if create {
		s.schedule.invalidate(db)
	}
	i, found := s.search(db)
	switch {
	case found:
	case create:
		s.dbs = slices.Insert(s.dbs, i, s.newDatabase(db))
	default:
		return s.unused
	}
	return s.dbs[i]
}

// assign gives d the number of an open database, which it replaces.
func (s *Space) assign(db int, d *database) {
	i, _ := s.search(db)
	s.dbs[i], d.number = d, db
	s.noteReplaced(db)
}

// exchange swaps two open databases.
func (s *Space) exchange(a, b int) {
	i, _ := s.search(a)
	j, _ := s.search(b)
	s.dbs[i], s.dbs[j] = s.dbs[j], s.dbs[i]
	s.dbs[i].number, s.dbs[j].number = a, b
	s.noteReplaced(min(a, b))
}
