package auditlog

import (
	"encoding/json"
	"math"
	"strconv"
	"strings"
	"time"
)

// Record is one line of the log. It must not contain a secret.
type Record struct {
	Time  time.Time // the zero value means now
	Event string
	// Outcome is OK if empty.
	Outcome       string
	User, Address string
	Fields        []Field
}

// Field is a further member of a record's JSON object. Value is a string, a []string, a bool or an integer.
type Field struct {
	Name  string
	Value any
}

// The outcomes.
const (
	OK         = "ok"
	Failed     = "failed"
	RolledBack = "rolled-back"
	Unknown    = "unknown"
	Started    = "started" // a copy of the data has begun
)

// maxText limits a string of a record, in bytes before escaping.
const maxText = 1024

// wholeText is a string that is exempt from maxText, because the state machine limits it.
type wholeText string

// position orders the replicated records of a cluster. Seq numbers the records of one log entry from 1.
type position struct {
	Cluster string `json:"cluster"`
	Index   uint64 `json:"index"`
	Seq     int    `json:"seq,omitempty"` // 0 stands for the whole entry
}

func (p position) after(q position) bool {
	rank := func(seq int) int {
		if seq == 0 {
			return math.MaxInt
		}
		return seq
	}
	return p.Index > q.Index || p.Index == q.Index && rank(p.Seq) > rank(q.Seq)
}

// clip shortens the strings of r in place, and estimates its size.
func (r *Record) clip() (size int) {
	const perRecord, perString = 256, 32
	clip := func(s string) string {
		if len(s) > maxText {
			s = s[:maxText] + "..."
		}
		size += perString + len(s)
		return s
	}
	r.User, r.Address = clip(r.User), clip(r.Address)
	for i := range r.Fields {
		switch v := r.Fields[i].Value.(type) {
		case string:
			r.Fields[i].Value = clip(v)
		case wholeText:
			size += len(v)
		case []string:
			for j := range v {
				v[j] = clip(v[j])
			}
		}
	}
	return perRecord + size
}

// appendLine appends r as a line of JSON. at.Cluster is empty unless the record is replicated.
func (r *Record) appendLine(b []byte, node string, at position) []byte {
	member := func(name string, value any) {
		text, _ := json.Marshal(escapeValue(value)) // cannot fail for the types of Field.Value
		b = append(append(append(append(b, `,"`...), name...), `":`...), text...)
	}
	optional := func(name, value string) {
		if value != "" {
			member(name, value)
		}
	}
	b = append(b, `{"log":"audit"`...)
	member("time", r.Time.UTC().Format("2006-01-02T15:04:05.000Z"))
	member("node", node)
	member("event", r.Event)
	member("outcome", r.Outcome)
	optional("user", r.User)
	optional("address", r.Address)
	optional("cluster", at.Cluster)
	if member("index", at.Index); at.Seq != 0 {
		member("seq", at.Seq)
	}
	for _, f := range r.Fields {
		member(f.Name, f.Value)
	}
	return append(b, "}\n"...)
}

func escapeValue(value any) any {
	switch v := value.(type) {
	case string:
		return escape(v)
	case wholeText:
		return escape(string(v))
	case []string:
		list := make([]string, len(v))
		for i, s := range v {
			list[i] = escape(s)
		}
		return list
	}
	return value
}

// escape writes backslashes, unprintable characters and invalid UTF-8 as in a Go string. JSON alone would replace
// invalid bytes, and would pass control characters on to the terminal of whoever decodes it.
func escape(s string) string {
	quoted := strconv.Quote(s)
	return strings.ReplaceAll(quoted[1:len(quoted)-1], `\"`, `"`)
}
