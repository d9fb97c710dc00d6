package acl

import (
	"slices"
	"sync"
	"time"
)

// Log holds the recent denials for ACL LOG. It is safe for concurrent use.
type Log struct {
	mu           sync.Mutex
	entries      []Entry // guarded by mu; newest first
	maxLen       int     // guarded by mu
	nextID       int64   // guarded by mu
	denied       Denials // guarded by mu
	certificates int64   // guarded by mu; see DeniedCertificates
}

// Denials counts denials by Reason.
type Denials [DeniedPattern + 1]int64

// Entry is a denial, or a group of similar denials.
type Entry struct {
	Count   int64
	Reason  Reason
	Context string // "toplevel", "multi" or "lua"
	Object  string // the command, key or channel; for a failed login, the login command
	User    string
	ID      int64     // sequential from 0
	Created time.Time // time of the first denial
	At      time.Time // time of the latest denial
	Client  string    // the client's CLIENT LIST line as of the latest denial
	// Certificate marks a DeniedAuth for a certificate's user. It is not a Reason, because entries and Denials are sent to
	// older binaries.
	Certificate bool
}

// ReasonText returns the reason as ACL LOG shows it.
func (e *Entry) ReasonText() string {
	if e.Certificate {
		return "tls-cert"
	}
	return e.Reason.String()
}

// The limits for grouping entries match redis/src/acl.c:addACLLogEntry.
const (
	groupWindow    = 60 * time.Second
	groupScanLimit = 10
)

// NewLog returns a Log of at most maxLen entries.
func NewLog(maxLen int) *Log { return &Log{maxLen: maxLen} }

// Denied returns the denial counts since startup.
func (l *Log) Denied() Denials {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.denied
}

// DeniedCertificates counts the certificates that named no enabled user. Denied does not include them.
func (l *Log) DeniedCertificates() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.certificates
}

// Add records a denial. It sets e.Count, e.ID and e.Created.
func (l *Log) Add(e Entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if e.Certificate {
		l.certificates++
	} else {
		l.denied[e.Reason]++
	}
	if l.maxLen == 0 {
		l.entries = nil
		return
	}
	e.Count = 1
	for i := range min(groupScanLimit, len(l.entries)) {
		old := &l.entries[i]
		if old.ReasonText() == e.ReasonText() && old.Context == e.Context && old.Object == e.Object && old.User == e.User &&
			e.At.Sub(old.At).Abs() <= groupWindow {
			e.Count += old.Count
			e.ID, e.Created = old.ID, old.Created
			copy(l.entries[1:i+1], l.entries[:i])
			l.entries[0] = e
			return
		}
	}
	e.ID, e.Created = l.nextID, e.At
	l.nextID++
	l.entries = slices.Insert(l.entries, 0, e)
	if len(l.entries) > l.maxLen {
		clear(l.entries[l.maxLen:])
		l.entries = l.entries[:l.maxLen]
	}
}

// Max returns the maximum number of entries.
func (l *Log) Max() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.maxLen
}

// SetMax sets the maximum number of entries. As in Redis, existing entries stay until the next is added.
func (l *Log) SetMax(n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.maxLen = n
}

// Latest returns up to n entries, newest first.
func (l *Log) Latest(n int) []Entry {
	l.mu.Lock()
	defer l.mu.Unlock()
	return append([]Entry(nil), l.entries[:min(max(n, 0), len(l.entries))]...)
}

// Reset removes all entries.
func (l *Log) Reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries = nil
}
