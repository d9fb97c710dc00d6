package script

import "bytes"

// MentionsPublish reports whether a script's source, or one of its arguments, names PUBLISH or SPUBLISH.
func MentionsPublish(text []byte) bool {
	name := []byte("publish")
	for i := 0; i+len(name) <= len(text); i++ {
		if text[i]|0x20 == 'p' && text[i+1]|0x20 == 'u' && bytes.EqualFold(text[i:i+len(name)], name) {
			return true
		}
	}
	return false
}

// MayPublish reports whether s mentions PUBLISH. s may be nil for an unknown script, which may do anything.
func (s *Script) MayPublish() bool { return s == nil || s.publishes }

// MayPublish is like Script.MayPublish. It covers the function's whole library.
func (f *Function) MayPublish() bool { return f == nil || f.library.publishes }
