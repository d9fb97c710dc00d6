package keyspace

import "strings"

// Notification tells what a command did to a key, in the words of Redis's keyspace
// notifications. Like events, notifications are this node's own knowledge.
type Notification struct {
	Class Class
	Event string // such as "set" or "expired"
	DB    int
	Key   []byte // good only while the listener is called
	// Client is the connection whose command did it, 0 where no client of this node did.
	Client int64
}

// Class is a kind of notifications, or several of them. The numbers are Redis's, and part
// of the cluster's setting notify-keyspace-events.
type Class uint16

// The classes, with their letters in notify-keyspace-events. The first two are channels.
const (
	ByKey     Class = 1 << iota // K: messages on __keyspace@<db>__:<key>
	ByEvent                     // E: messages on __keyevent@<db>__:<event>
	Generic                     // g: commands for keys of any type
	Strings                     // $
	Lists                       // l
	Sets                        // s
	Hashes                      // h
	ZSets                       // z
	Expiries                    // x: a key's time has come
	Evictions                   // e: a key had to go because of maxmemory
	Streams                     // t
	Misses                      // m: a read did not find a key
	_                           // only within Redis
	Modules                     // d: Redis's modules; there are none here
	Creations                   // n: a key came into being
)

// AllClasses are those of the letter A: all but Misses and Creations.
const AllClasses = Generic | Strings | Lists | Sets | Hashes | ZSets | Expiries | Evictions | Streams | Modules

// EveryClass is the highest valid number.
const EveryClass = AllClasses | Misses | Creations | ByKey | ByEvent

// letters are those of the classes, in the order in which Redis shows them.
var letters = [...]struct {
	letter byte
	class  Class
}{
	{'g', Generic}, {'$', Strings}, {'l', Lists}, {'s', Sets}, {'h', Hashes}, {'z', ZSets}, {'x', Expiries}, {'e', Evictions},
	{'t', Streams}, {'d', Modules}, {'n', Creations}, {'K', ByKey}, {'E', ByEvent}, {'m', Misses},
}

// ParseClasses reads the value of notify-keyspace-events.
func ParseClasses(text string) (c Class, ok bool) {
next:
	for i := range len(text) {
		if text[i] == 'A' {
			c |= AllClasses
			continue
		}
		for _, l := range letters {
			if l.letter == text[i] {
				c |= l.class
				continue next
			}
		}
		return 0, false
	}
	return c, true
}

// String is the value as Redis shows it: next to A, it leaves out n.
func (c Class) String() string {
	var b strings.Builder
	if c&AllClasses == AllClasses {
		b.WriteByte('A')
		c &^= AllClasses | Creations
	}
	for _, l := range letters {
		if c&l.class != 0 {
			b.WriteByte(l.letter)
		}
	}
	return b.String()
}
