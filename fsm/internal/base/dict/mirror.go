package dict

// Mirror makes t a read-only copy of src, in constant time and without modifying src. Unlike a
// Snapshot, the copy is valid only until the next write to src, unless Pin is called first.
func (t *Table) Mirror(src *Table) { *t = Table{root: src.root, size: src.size, frozen: true} }

// Pin turns a mirror of src into a snapshot of it, which must be released. Only the writer of src
// may call Pin, but t may have readers.
func (t *Table) Pin(src *Table) { t.source, t.last = src, src.epochs.Copy() }

// Copied returns the total size of the pages that writes through c had to copy because a snapshot
// or a fork shared them.
func (c *Cursor) Copied() int64 { return c.copied }
