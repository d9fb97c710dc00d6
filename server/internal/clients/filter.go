package clients

import (
	"strconv"
	"strings"
	"time"
)

// Attributes are the properties of a client that a Filter can test.
type Attributes struct {
	ID                  int64
	Type                string // NORMAL, REPLICA or PUBSUB
	Addr, LocalAddr, IP string
	User, Name          string
	LibName, LibVer     string
	Flags, Capa         string // one letter each; no flags are "N"
	DB                  int
	Age, Idle           time.Duration
}

// A Filter selects clients for CLIENT LIST and CLIENT KILL. All conditions must hold, so the zero
// value matches every client. Filters are sent to other nodes, so the field names are part of the
// wire format.
type Filter struct {
	IDs, NotIDs     []int64
	MinAge, MinIdle time.Duration
	// Is and IsNot map an option name, such as LIB-NAME, to the value that a client must or must not
	// have.
	Is, IsNot map[string]string
}

// properties maps each option of Filter.Is to its test.
var properties = map[string]func(a *Attributes, value string) bool{
	"TYPE":     func(a *Attributes, v string) bool { return a.Type == v },
	"ADDR":     func(a *Attributes, v string) bool { return isSetTo(a.Addr, v) },
	"LADDR":    func(a *Attributes, v string) bool { return isSetTo(a.LocalAddr, v) },
	"IP":       func(a *Attributes, v string) bool { return isSetTo(a.IP, v) },
	"USER":     func(a *Attributes, v string) bool { return a.User == v },
	"NAME":     func(a *Attributes, v string) bool { return isSetTo(a.Name, v) },
	"LIB-NAME": func(a *Attributes, v string) bool { return isSetTo(a.LibName, v) },
	"LIB-VER":  func(a *Attributes, v string) bool { return isSetTo(a.LibVer, v) },
	"FLAGS":    func(a *Attributes, v string) bool { return containsAll(a.Flags, v) },
	"CAPA":     func(a *Attributes, v string) bool { return containsAll(a.Capa, v) },
	"DB":       func(a *Attributes, v string) bool { return strconv.Itoa(a.DB) == v },
}

func isSetTo(attribute, value string) bool { return attribute != "" && attribute == value }

func containsAll(set, letters string) bool { return strings.Trim(letters, set) == "" }

// Matcher returns a function that reports whether a client matches f. A condition that this binary
// does not know matches no client.
func (f *Filter) Matcher() func(a Attributes) bool {
	ids, notIDs := setOf(f.IDs), setOf(f.NotIDs)
	return func(a Attributes) bool {
		return (len(ids) == 0 || ids[a.ID]) && !notIDs[a.ID] &&
			(f.MinAge == 0 || a.Age >= f.MinAge) && a.Idle >= f.MinIdle &&
			a.all(f.Is, true) && a.all(f.IsNot, false)
	}
}

// MaxMatches returns an upper bound on the number of clients that match f, or 0 if there is none.
func (f *Filter) MaxMatches() int {
	if _, ok := f.Is["ADDR"]; ok && len(f.IDs) == 0 {
		return 1
	}
	return len(setOf(f.IDs))
}

// all reports whether every condition evaluates to want.
func (a *Attributes) all(conditions map[string]string, want bool) bool {
	for name, value := range conditions {
		if test := properties[name]; test == nil || test(a, value) != want {
			return false
		}
	}
	return true
}

func setOf(ids []int64) map[int64]bool {
	set := make(map[int64]bool, len(ids))
	for _, id := range ids {
		set[id] = true
	}
	return set
}
