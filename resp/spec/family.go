package spec

import (
	"bytes"
	"slices"
	"strings"
)

// families lists the data types and modules of Redis 8 and Valkey 9 that RaftKV lacks.
var families = []struct {
	what  string
	names []string
}{
	{"vector sets", strings.Fields("VADD VCARD VDIM VEMB VGETATTR VINFO VISMEMBER VLINKS VRANDMEMBER VRANGE VREM VSETATTR VSIM")},
	{"arrays", strings.Fields("ARCOUNT ARDEL ARDELRANGE ARGET ARGETRANGE ARGREP ARINFO ARINSERT ARLASTITEMS ARLEN ARMGET ARMSET " +
		"ARNEXT AROP ARRING ARSCAN ARSEEK ARSET")},
}

// UnsupportedFamily returns the data type or module to which a command belongs, such as "vector
// sets", if RaftKV lacks it as a whole. Otherwise it returns "".
func UnsupportedFamily(command []byte) string {
	if len(command) > maxName {
		return ""
	}
	name := Upper(command)
	for _, f := range families {
		if slices.Contains(f.names, name) {
			return f.what
		}
	}
	return ""
}

// IsSearchName reports whether a command name has the prefix of the search module, in any case. It is for callers
// that have no declaration of the command.
func IsSearchName(name []byte) bool {
	const prefix = "FT."
	return len(name) >= len(prefix) && bytes.EqualFold(name[:len(prefix)], []byte(prefix))
}
