package spill

// Pause waits for the step in progress and abandons its pass. No step runs until resume is called, so the caller may
// remove the files of the current Space. The caller must not hold the lock that guards the keys.
func (sp *Spiller) Pause() (resume func()) {
	sp.mu.Lock()
	sp.pass = nil
	return sp.mu.Unlock
}
