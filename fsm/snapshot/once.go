package snapshot

import "github.com/raftkv/raftkv/fsm/once"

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
	if l.Once != nil {
		l.corrupt("it has its sessions twice")
		return
	}
	l.Once = new(once.Memory)
	for l.err == nil && l.more() {
		part := l.bytes(&l.text)
		if l.err != nil {
			return
		}
		if err := l.Once.Load(part); err != nil {
			l.corrupt(err.Error())
		}
	}
}
