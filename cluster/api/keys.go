package api

// KeyReport lists the encryption keys that a node holds, and those that its data directory needs.
type KeyReport struct {
	Keys  []string  `json:"keys"`  // key IDs, the primary first; empty if encryption is off
	Files []KeyFile `json:"files"` // every file that can hold keys, values or password hashes
}

// UnknownKey is the Key of a file that cannot be read, or that is encrypted but does not name its key.
const UnknownKey = "unknown"

// KeyFile is a file and the key that it needs.
type KeyFile struct {
	Path string `json:"path"` // relative to the data directory
	Key  string `json:"key"`  // empty for plaintext and for a corrupt header, or UnknownKey
	// Leftover is set if the node neither needs nor replaces the file.
	Leftover bool `json:"leftover"`
}

// Primary returns the ID of the key that encrypts new files, or "" if encryption is off.
func (r KeyReport) Primary() string {
	if len(r.Keys) == 0 {
		return ""
	}
	return r.Keys[0]
}

// Stale returns the files that are not encrypted as a new file would be.
func (r KeyReport) Stale() (files []KeyFile) {
	for _, f := range r.Files {
		if f.Key != r.Primary() {
			files = append(files, f)
		}
	}
	return files
}
