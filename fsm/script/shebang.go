package script

import (
	"bytes"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/resp"
)

// Flags are the properties that a script or function declares.
type Flags uint8

// The flags, by their names in "#!lua flags=…".
const (
	NoWrites       Flags = 1 << iota // no-writes
	AllowOOM                         // allow-oom: may write while over maxmemory
	AllowStale                       // allow-stale: ignored, because stale reads are opt-in
	NoCluster                        // no-cluster: ignored; the cross-slot setting decides what a script may use
	AllowCrossSlot                   // allow-cross-slot-keys: likewise ignored
	// Declared is set if the script has a shebang line. A script without one is not checked up
	// front; each of its commands is checked as it runs.
	Declared
)

var flagNames = [...]string{"no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"}

// FlagNamed returns the flag with the given name, or 0.
func FlagNamed(name string) Flags {
	if i := slices.Index(flagNames[:], name); i >= 0 {
		return 1 << i
	}
	return 0
}

// Names returns the names of the flags.
func (f Flags) Names() []string {
	var names []string
	for i, n := range flagNames {
		if f&(1<<i) != 0 {
			names = append(names, n)
		}
	}
	return names
}

// parseShebang parses the "#!" line of a script, if any. source starts at that line's newline, which
// preserves line numbers.
func parseShebang(text []byte) (f Flags, source []byte, err error) {
	return parseShebangAt(feature.Newest, text)
}

// keyLocking is a flag of Upstash's server, which has no effect here. Functions may not have it, because Redis would refuse
// their library in a backup or an export.
const keyLocking = "allow-key-locking"

// parseShebangAt is like parseShebang, but accepts only the flags of a cluster version.
func parseShebangAt(version uint64, text []byte) (f Flags, source []byte, err error) {
	if !bytes.HasPrefix(text, []byte("#!")) {
		return 0, text, nil
	}
	end := bytes.IndexByte(text, '\n')
	if end < 0 {
		return 0, nil, resp.Error("ERR Invalid script shebang")
	}
	words := strings.Fields(string(text[:end]))
	if words[0] != "#!lua" {
		return 0, nil, resp.Error("ERR Unexpected engine in script shebang: " + words[0])
	}
	f = Declared
	for _, word := range words[1:] {
		list, is := strings.CutPrefix(word, "flags=")
		if !is {
			return 0, nil, resp.Error("ERR Unknown lua shebang option: " + word)
		}
		if list == "" {
			continue
		}
		for name := range strings.SplitSeq(list, ",") {
			flag := FlagNamed(name)
			if flag == 0 && (name != keyLocking || version < feature.KeyLocking) {
				return 0, nil, resp.Error("ERR Unexpected flag in script shebang: " + name)
			}
			f |= flag
		}
	}
	return f, text[end:], nil
}

// DeclaresNoWrites reports whether a script's shebang line has the no-writes flag.
func DeclaresNoWrites(text []byte) bool {
	f, _, _ := parseShebang(text)
	return f&NoWrites != 0
}
