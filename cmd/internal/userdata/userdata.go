// Package userdata removes keys and other user data from the text of a node's log.
//
// User data reaches the log mostly inside errors, which are wrapped, turned into strings and sent between nodes, so a type
// cannot track it. But user data may be any bytes, so our messages always quote it as Go does. This package therefore hides
// every quoted string, unless the word before it shows that an operator has chosen it:
//
//	in key "session:42" of database 0   becomes   in key (hidden) of database 0
//	belongs to node "a", not "b"        stays as it is
//
// A new message is thus private by default. tests/arch checks that no log call passes user data without quotes.
package userdata

import (
	"log/slog"
	"regexp"
	"strconv"
	"strings"
)

// Placeholder stands for hidden data.
const Placeholder = "(hidden)"

var (
	// publicLabel matches the end of a text that introduces the name of a part of the cluster or its configuration.
	// Get and the other methods begin the errors of net/http's client.
	publicLabel = regexp.MustCompile(`(?:^|[^\w"])(?:node|id|ID|member|cluster|group|user|setting|command|index|DROPINDEX|FUNCTION DELETE|field|` +
		`file|directory|dir \S+ contains|store|format|address|target|bucket|bucket name|profile|status \d+:|service refused:|Get|Head|Put|Post|Delete) $`)
	// contrast matches the text between two names of the same kind.
	contrast = regexp.MustCompile(`^,? not(?: to| of)? $`)
	// redisArgument matches one of Redis's errors up to the first argument that it repeats. Redis uses single quotes and
	// escapes nothing, so the end of the argument is unknown.
	redisArgument = regexp.MustCompile(`(?:^|: )[A-Z]{3,} (?:unknown command '[^']*')?[^'"]* '`)
)

// Hide returns text with its user data replaced by Placeholder.
func Hide(text string) string {
	if at := redisArgument.FindStringIndex(text); at != nil {
		text = text[:at[1]-1] + Placeholder
	}
	var out strings.Builder
	for public := false; ; {
		start := strings.IndexByte(text, '"')
		if start < 0 {
			return out.String() + text
		}
		before := text[:start]
		out.WriteString(before)
		quoted, err := strconv.QuotedPrefix(text[start:])
		if err != nil { // the text was truncated, so the end of the data is unknown
			return out.String() + Placeholder
		}
		public = publicLabel.MatchString(before) || public && contrast.MatchString(before)
		if public || quoted == `""` {
			out.WriteString(quoted)
		} else {
			out.WriteString(Placeholder)
		}
		text = text[start+len(quoted):]
	}
}

// HideValue is like Hide for the value of a log attribute. A []byte is user data as a whole.
func HideValue(v slog.Value) slog.Value {
	switch data := v.Any().(type) {
	case []byte:
		return slog.StringValue(Placeholder)
	case string:
		return slog.StringValue(Hide(data))
	case error:
		return slog.StringValue(Hide(data.Error()))
	}
	return v
}
