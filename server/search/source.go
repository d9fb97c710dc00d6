package search

import (
	"github.com/raftkv/raftkv/fsm/document"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/types/hash"
	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/search/ftsearch"
)

// A source loads the values of a query's matches from its view. It implements ftsearch.Source.
type source struct {
	reader
	view *keyspace.View
	blob []byte // the last result of Vector
}

// Meter implements ftsearch.Source.
func (s *source) Meter() *workmem.Meter { return s.meter }

// Vector implements index.VectorSource.
func (s *source) Vector(key string, field, nth int) []byte {
	f := &s.def.Fields[field]
	if s.def.On == schema.Hash {
		value, _ := s.hash(s.view, key).Get([]byte(f.Identifier))
		return value.Value
	}
	s.blob = s.blob[:0]
	if root, ok := s.root(s.view, key); ok {
		_ = s.eachMatch(root, f.Identifier, func(match document.Value) bool { // it had no error when the key was indexed
			if match.Kind() != document.Array {
				return true
			}
			if nth--; nth < 0 {
				s.blob, _ = s.appendVector(s.blob, f, match)
			}
			return nth >= 0
		})
	}
	return s.blob
}

// All implements ftsearch.Source.
func (s *source) All(key string, multi bool) (fields []ftsearch.Field, err error) {
	if s.def.On == schema.JSON {
		text, ok, err := s.wholeDocument(key, multi)
		if !ok {
			return nil, err
		}
		return []ftsearch.Field{{Name: "$", Value: text}}, nil
	}
	s.hash(s.view, key).Each(func(f hash.Field) {
		if err == nil {
			if err = s.reserve(len(f.Name) + len(f.Value)); err == nil {
				fields = append(fields, ftsearch.Field{Name: string(f.Name), Value: string(f.Value)})
			}
		}
	})
	return fields, err
}

func (s *source) wholeDocument(key string, multi bool) (text string, ok bool, err error) {
	root, ok := s.root(s.view, key)
	if !ok {
		return "", false, nil
	}
	if err := s.reserve(root.Size()); err != nil {
		return "", false, err
	}
	if multi {
		return string(append(root.AppendJSON([]byte("[")), ']')), true, nil
	}
	return string(root.AppendJSON(nil)), true, nil
}

// Load implements ftsearch.Source.
func (s *source) Load(key, identifier string, multi bool) (value string, ok bool, err error) {
	if s.def.On == schema.Hash {
		f, ok := s.hash(s.view, key).Get([]byte(identifier))
		if err := s.reserve(len(f.Value)); err != nil {
			return "", false, err
		}
		return string(f.Value), ok, nil
	}
	root, ok := s.root(s.view, key)
	switch {
	case !ok:
	case multi:
		value, ok, err = s.allText(root, identifier)
	default:
		value, ok, err = s.firstText(root, identifier)
	}
	if err != nil {
		return "", false, resp.Error("ERR " + err.Error())
	}
	return value, ok, s.reserve(len(value))
}

// allText returns the matches of a path as a JSON array. ok is false if there are none.
func (s *source) allText(root document.Value, path string) (text string, ok bool, err error) {
	var list []byte
	err = s.eachMatch(root, path, func(match document.Value) bool {
		list = match.AppendJSON(append(list, ','))
		return true
	})
	if list == nil {
		return "", false, err
	}
	list[0] = '['
	return string(append(list, ']')), true, err
}

// reserve accounts for a loaded value and its copies in the reply.
func (s *source) reserve(size int) error {
	const perValue = 32
	if !s.meter.Reserve(workmem.ReplyCopies * (size + perValue)) {
		return resp.ErrWorkingMemory
	}
	return nil
}
