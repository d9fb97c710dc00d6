package rdbfile

import "github.com/raftkv/raftkv/fsm/backlog"

// Databases returns the number of databases that a server needs to load the file.
func (r *File) Databases() (n int) {
	for _, db := range r.state.Keys.Databases() {
		if r.options.Content&Keys != 0 && r.state.Keys.Len(db) > 0 {
			n = max(n, db+1)
		}
	}
	return n
}

// Types returns the value types of the file's keys.
func (r *File) Types() (used backlog.Types) {
	for id, of := range r.keys.ByType {
		if of.Keys > 0 {
			used = used.With(backlog.Type(id))
		}
	}
	return used
}
