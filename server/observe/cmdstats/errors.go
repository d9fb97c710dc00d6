package cmdstats

import "strings"

// ScriptError counts an error whose text a script has chosen. If the text imitates one of the server's own errors, such
// as OOM, it counts as "other" in the totals, so that a script cannot trigger alerts or diagnoses.
func (r *Recorder) ScriptError(text string) {
	if DescribesServer(text) {
		r.Stats.ErrorAsOther(text)
	} else {
		r.Stats.Error(text)
	}
}

// DescribesServer reports whether the code of an error reply makes a claim about the server, such as that it is full or
// unavailable, rather than about the command and its keys.
func DescribesServer(text string) bool {
	switch code, _, _ := strings.Cut(text, " "); code {
	case "CLUSTERDOWN", "LOADING", "MISCONF", "MOVED", "NOAUTH", "NOPERM", "OOM", "READONLY", "REDIRECT", "TRYAGAIN", "UNKNOWN", "WRONGPASS":
		return true
	}
	return false
}
