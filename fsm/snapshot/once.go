package snapshot

import "github.com/raftkv/raftkv/fsm/dedup"

// once writes the clients' sessions and all else of package once, if there is anything: its parts,
// up to the section's end. The section is not optional: a program that skipped it would do
// commands again.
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
		l.corrupt("it has its sessions twice")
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
