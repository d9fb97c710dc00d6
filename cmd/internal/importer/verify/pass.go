package verify

import (
	"errors"
	"fmt"
	"slices"
)

// pass lists the keys that must be compared once: all of the source's, and those that only the cluster has. It need
// not list a key that changes meanwhile, because the stream names that key.
type pass struct {
	source  *server
	groups  []*server
	groupOf func(key []byte) int
	results *results

	planned bool
	scans   []scan   // the first is in progress
	names   []string // found in database db, but not yet returned
	db      int
}

// scan is a SCAN of one database.
type scan struct {
	server *server
	db     int
	cursor string
}

func (p *pass) done() bool { return p.planned && len(p.scans) == 0 && len(p.names) == 0 }

// next returns up to limit keys of one database. It may return none although the pass is not done.
func (p *pass) next(limit int) (db int, names []string, err error) {
	switch {
	case !p.planned:
		err = p.plan()
	case len(p.names) == 0:
		err = p.advance()
	}
	n := min(limit, len(p.names))
	names, p.names = p.names[:n], p.names[n:]
	return p.db, names, err
}

func (p *pass) servers() []*server { return append([]*server{p.source}, p.groups...) }

func (p *pass) plan() error {
	p.scans = nil
	for _, s := range p.servers() {
		databases, err := s.databases()
		if err != nil {
			return err
		}
		for _, db := range databases {
			p.scans = append(p.scans, scan{s, db, "0"})
		}
	}
	p.planned = true
	return nil
}

// advance reads the next page of the first scan.
func (p *pass) advance() error {
	s := &p.scans[0]
	names, cursor, err := s.server.scan(s.db, s.cursor)
	if refusal, is := errors.AsType[refusedError](err); is {
		p.results.skip(fmt.Sprintf("the keys that have not changed, because %v", refusal))
		cursor, err = "0", nil
	}
	names = slices.DeleteFunc(names, func(name string) bool { return p.groupOf([]byte(name)) < 0 })
	if err == nil && s.server != p.source {
		names, err = p.source.absent(s.db, names)
	}
	if err != nil {
		return err
	}
	if s.server == p.source {
		p.results.listed += int64(len(names))
	}
	p.names, p.db = names, s.db
	if s.cursor = cursor; cursor == "0" {
		p.scans = p.scans[1:]
	}
	return nil
}

// swap records a SWAPDB. Both databases start over unless both are done.
func (p *pass) swap(a, b int) {
	affected := func(s scan) bool { return s.db == a || s.db == b }
	if !slices.ContainsFunc(p.scans, affected) && (len(p.names) == 0 || !affected(scan{db: p.db})) {
		return
	}
	p.scans = slices.DeleteFunc(p.scans, affected)
	for _, s := range p.servers() {
		p.scans = append(p.scans, scan{s, a, "0"}, scan{s, b, "0"})
	}
}
