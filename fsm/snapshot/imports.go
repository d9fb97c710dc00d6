package snapshot

import "github.com/raftkv/raftkv/fsm/system"

// imports writes the imports that have not ended, if there are any.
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
		l.corrupt("it has its imports twice")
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
