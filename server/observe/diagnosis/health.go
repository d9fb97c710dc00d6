package diagnosis

import "slices"

// GroupHealth is what a group reports about itself to the other groups. It is zero if unknown.
type GroupHealth struct {
	OOM        bool `json:"oom,omitempty"`         // it rejects writes for lack of memory
	ArchiveOn  bool `json:"archive_on,omitempty"`  // a member is configured to archive
	ArchiveOff bool `json:"archive_off,omitempty"` // its leader is not
	// Encrypts is set if a member has an encryption key. Plaintext lists those that have none.
	Encrypts  bool     `json:"encrypts,omitempty"`
	Plaintext []string `json:"plaintext,omitempty"`
	// Diverged lists the members whose state or history differs. The group's leader counts them as down.
	Diverged []string `json:"diverged,omitempty"`

	PartialScripts []PartialScript `json:"partial_scripts,omitempty"`
}

// GroupHealth summarizes the reporter's own group.
func (r *Report) GroupHealth() (h GroupHealth) {
	h.OOM = slices.ContainsFunc(r.Findings, func(f Finding) bool { return f.Code == MemoryFull && f.Severity == Warning && f.Group == "" })
	h.Plaintext, h.PartialScripts = r.plaintextMembers(), r.partialScripts()
	for _, m := range r.reporting() {
		h.Encrypts = h.Encrypts || m.Node.EncryptionKey != ""
		h.ArchiveOn = h.ArchiveOn || m.Node.Archive != nil
		h.ArchiveOff = h.ArchiveOff || m.Node.Archive == nil && m.ID == r.Leader
	}
	for _, f := range r.Findings {
		if f.Code == Diverged && f.Group == "" {
			h.Diverged = append(h.Diverged, f.Nodes...)
		}
	}
	return h
}
