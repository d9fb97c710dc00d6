package backlog

// Resize changes how much memory the Journal may take without readers. What still fits stays.
func (j *Journal) Resize(size int64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.size = max(size, 2*chunkSize)
	j.trimLocked(0)
}
