package ftsearch

import (
	"bytes"
	"encoding/json"
	"math"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/resp"
)

// A Format is the argument of FORMAT.
type Format uint8

// The formats.
const (
	Strings Format = iota
	Expand         // JSON values become RESP3 arrays, maps and numbers
)

// String returns the argument that selects f.
func (f Format) String() string { return [...]string{Strings: "STRING", Expand: "EXPAND"}[f] }

// ParseFormat returns the format that an argument selects.
func ParseFormat(name string) (Format, error) {
	for _, f := range []Format{Strings, Expand} {
		if strings.EqualFold(name, f.String()) {
			return f, nil
		}
	}
	return Strings, errorf("FORMAT %s is not supported", name)
}

// multiDialect is the first dialect in which a JSON field is the array of all its matches.
const multiDialect = 3

// LoadsAllMatches reports whether a JSON field is the array of all its matches. named reports whether the command has
// named its dialect.
func (f Format) LoadsAllMatches(def *schema.Definition, dialect int, named bool) (bool, error) {
	if f == Expand && named && dialect < multiDialect {
		return false, errorf("EXPAND format requires dialect %d or greater", multiDialect)
	}
	return def.On == schema.JSON && (f == Expand || dialect >= multiDialect), nil
}

// Check returns an error unless a reply about def can have this format in a version of RESP.
func (f Format) Check(def *schema.Definition, proto int) error {
	switch {
	case f == Expand && proto == 2:
		return resp.Error("EXPAND format is only supported with RESP3")
	case f == Expand && def.On != schema.JSON:
		return resp.Error("EXPAND format is only supported with JSON")
	}
	return nil
}

// WriteJSON writes a value that a Source has loaded with multi, or a number.
func (f Format) WriteJSON(w *resp.Writer, text string) {
	if f == Expand && text != "" {
		writeExpanded(w, []byte(text))
	} else {
		w.BulkString(text)
	}
}

// writeExpanded writes valid JSON without spaces. As in Redis, a boolean is 0 or 1.
func writeExpanded(w *resp.Writer, text []byte) {
	switch text[0] {
	case '[', '{':
		writeContainer(w, text)
	case '"':
		var s string
		_ = json.Unmarshal(text, &s) // it is valid
		w.BulkString(s)
	case 't':
		w.Int(1)
	case 'f':
		w.Int(0)
	default:
		if n, err := strconv.ParseInt(string(text), 10, 64); err == nil {
			w.Int(n)
		} else if x, err := strconv.ParseFloat(string(text), 64); err == nil {
			WriteNumber(w, x)
		} else {
			w.Null()
		}
	}
}

func writeContainer(w *resp.Writer, text []byte) {
	var names []string
	var values []json.RawMessage
	d := json.NewDecoder(bytes.NewReader(text))
	for _, err := d.Token(); err == nil && d.More(); {
		var name json.Token
		if text[0] == '{' {
			name, _ = d.Token() // Decode reports the error too
		}
		var value json.RawMessage
		if err = d.Decode(&value); err == nil {
			s, _ := name.(string)
			names, values = append(names, s), append(values, value)
		}
	}
	if text[0] == '{' {
		w.Map(len(values))
	} else {
		w.Array(len(values))
	}
	for i, value := range values {
		if text[0] == '{' {
			w.BulkString(names[i])
		}
		writeExpanded(w, value)
	}
}

// WriteNumber writes x in the format Expand.
func WriteNumber(w *resp.Writer, x float64) {
	if x == math.Trunc(x) && math.Abs(x) < 1<<63 {
		w.Int(int64(x))
	} else {
		w.Double(x)
	}
}
