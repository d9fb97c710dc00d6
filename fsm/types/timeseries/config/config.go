// Package config has the names and the syntax of the ts-* settings, which are those of Redis 8.8. It does not know how
// settings are stored or what a series does with them.
package config

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// The settings that change the effect of a command.
const (
	ChunkSize       = "ts-chunk-size-bytes"
	Compaction      = "ts-compaction-policy"
	DuplicatePolicy = "ts-duplicate-policy"
	Encoding        = "ts-encoding"
	IgnoreTime      = "ts-ignore-max-time-diff"
	IgnoreValue     = "ts-ignore-max-val-diff"
	Retention       = "ts-retention-policy"
)

// Names lists those settings.
var Names = []string{ChunkSize, Compaction, DuplicatePolicy, Encoding, IgnoreTime, IgnoreValue, Retention}

// Redis's bounds on the size of a chunk, and its error.
const (
	MinChunkSize, MaxChunkSize = 48, 1 << 20

	BadChunkSize = "TSDB: CHUNK_SIZE value must be a multiple of 8 in the range [48 .. 1048576]"
)

// FormatDistance formats a value of IgnoreValue with six decimals, as Redis does, or with more if it needs them.
func FormatDistance(f float64) string {
	text := strconv.FormatFloat(f, 'f', 6, 64)
	if parsed, _ := strconv.ParseFloat(text, 64); parsed != f {
		return strconv.FormatFloat(f, 'f', -1, 64)
	}
	return text
}

// settingOf returns the setting that has replaced an argument of loadmodule, or "".
func settingOf(argument string) string {
	name := "ts-" + strings.ReplaceAll(strings.TrimPrefix(strings.ToLower(argument), "ts-"), "_", "-")
	switch {
	case name == "ts-chunk-type":
		return Encoding
	case name == "ts-num-threads", slices.Contains(Names, name):
		return name
	}
	return ""
}

// A Value is a setting with a value that has not been validated.
type Value struct{ Name, Text string }

// FromArguments returns the settings in the module's arguments, which is how it was configured before Redis 8. The error
// names an argument that it has left out.
func FromArguments(words []string) (values []Value, err error) {
	for i := 0; i < len(words); i += 2 {
		if name := settingOf(words[i]); name != "" && i+1 < len(words) {
			values = append(values, Value{name, words[i+1]})
		} else if err == nil {
			err = fmt.Errorf("%.64q is not supported, or has no value: remove it if the application does not depend on it", words[i])
		}
	}
	return values, err
}
