package snapshot

import (
	"github.com/raftkv/raftkv/fsm/chunk"
	"github.com/raftkv/raftkv/fsm/dedup"
	"github.com/raftkv/raftkv/fsm/system"
)

// pending writes the incomplete chunked proposals, if any: a count, then for each its ID, total
// size, time of the last chunk and the bytes so far.
func (c *chunkWriter) pieces(s *Frozen) {
	if len(s.Pieces) == 0 {
		return
	}
	c.begin(secPieces)
	c.number(uint64(len(s.Pieces)))
	for _, p := range s.Pieces {
		c.number(p.ID)
		c.number(uint64(p.Size))
		c.signed(p.Last)
		put(c, p.Data)
	}
	c.end()
}

func (l *loader) readPieces() {
	if l.Pieces != nil {
		l.corrupt("duplicate section of incomplete proposals")
		return
	}
	l.Pieces = []chunk.Part{}
	for n := l.number(); n > 0 && l.err == nil; n-- {
		p := chunk.Part{ID: l.number()}
		size := l.number()
		p.Last = l.signed()
		have := l.number()
		if l.err == nil && (size > chunk.Most || have >= size) {
			l.corrupt("invalid size of an incomplete proposal")
			return
		}
		p.Size = int(size)
		if l.discard {
			l.skip(have)
			continue
		}
		l.pieces(have, func(b []byte) { p.Data = append(grow(p.Data, len(b), have), b...) })
		l.Pieces = append(l.Pieces, p)
	}
}

// Scripts is the replicated script cache.
type Scripts struct {
	// LastTime is the last TIME that a script saw, in microseconds.
	Moment int64
	List   []Script
}

// Script is a cached script.
type Script struct {
	Text   []byte
	Loaded bool   // by SCRIPT LOAD
	Used   uint64 // index of the last entry that ran it
}

const flagLoaded = 1 // script flag

// scripts writes the script cache, unless it was never used: LastTime, a count, then each script's
// flags, last use and text.
func (c *chunkWriter) scripts(s *Frozen) {
	if len(s.Scripts.List) == 0 && s.Scripts.Moment == 0 {
		return
	}
	c.begin(secScripts)
	c.signed(s.Scripts.Moment)
	c.number(uint64(len(s.Scripts.List)))
	for _, one := range s.Scripts.List {
		var flags byte
		if one.Loaded {
			flags = flagLoaded
		}
		c.byte(flags)
		c.number(one.Used)
		put(c, one.Text)
	}
	c.end()
}

// maxScript is the maximum length of a script or library.
const mostScript = 1 << 20

func (l *loader) readScripts() {
	if l.Scripts.List != nil {
		l.corrupt("duplicate scripts section")
		return
	}
	l.Scripts = Scripts{Moment: l.signed(), List: []Script{}}
	for n := l.number(); n > 0 && l.err == nil; n-- {
		one := Script{Loaded: l.flag(flagLoaded, "script"), Used: l.number()}
		size := l.number()
		if size > mostScript {
			l.corrupt("script too long")
			return
		}
		l.pieces(size, func(b []byte) { one.Text = append(one.Text, b...) })
		l.Scripts.List = append(l.Scripts.List, one)
	}
}

// libraries writes the function libraries, if any: a count, then the code of each.
func (c *chunkWriter) libraries(s *Frozen) {
	if len(s.Libraries) == 0 {
		return
	}
	c.begin(secLibraries)
	c.number(uint64(len(s.Libraries)))
	for _, code := range s.Libraries {
		put(c, code)
	}
	c.end()
}

func (l *loader) readLibraries() {
	if l.Libraries != nil {
		l.corrupt("duplicate libraries section")
		return
	}
	for n := l.number(); n > 0 && l.err == nil; n-- {
		size := l.number()
		if size > mostScript {
			l.corrupt("library too long")
			return
		}
		var code []byte
		l.pieces(size, func(b []byte) { code = append(code, b...) })
		l.Libraries = append(l.Libraries, code)
	}
}

// dedup writes the deduplication store, unless it is empty, as a sequence of length-prefixed parts.
func (c *chunkWriter) once(s *Frozen) {
	if s.Once.Empty() {
		return
	}
	c.begin(secOnce)
	s.Once.Parts(func(part []byte) bool {
		put(c, part)
		return c.err == nil
	})
	c.end()
}

func (l *loader) readOnce() {
	if l.hasOnce {
		l.corrupt("duplicate sessions section")
		return
	}
	l.hasOnce = true
	load := new(dedup.Validator).Load
	if !l.discard {
		l.Once = new(dedup.Memory)
		load = l.Once.Load
	}
	for l.err == nil && l.more() {
		part := l.bytes(&l.text)
		if l.err != nil {
			return
		}
		if err := load(part); err != nil {
			l.corrupt(err.Error())
		}
	}
}

// imports writes the open imports, if any.
func (c *chunkWriter) imports(s *Frozen) {
	all := s.System.Imports()
	if len(all) == 0 {
		return
	}
	c.begin(secImports)
	c.number(uint64(len(all)))
	for _, one := range all {
		put(c, one.Name)
		c.byte(byte(one.Mode))
		put(c, one.Owner)
		c.number(one.Step)
		put(c, one.Position)
		c.signed(one.Seen)
		c.number(one.Kept)
		c.number(one.Failed)
		put(c, one.Failure)
	}
	c.end()
}

func (l *loader) readImports() {
	if l.imports != nil {
		l.corrupt("duplicate imports section")
		return
	}
	n := l.number()
	l.imports = []system.Import{}
	for i := uint64(0); i < n && l.err == nil; i++ {
		l.imports = append(l.imports, system.Import{
			Name: l.string(), Mode: system.ImportMode(l.byte()), Owner: l.string(), Step: l.number(), Position: l.string(),
			Seen: l.signed(), Kept: l.number(), Failed: l.number(), Failure: l.string(),
		})
	}
}
