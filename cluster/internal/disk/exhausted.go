package disk

// Exhausted reports whether a write has found no space, and would still find none.
func (d *Disk) Exhausted() bool { return d.deniedBytes.Load() > 0 }
