package translate

import (
	"bytes"
	"slices"
)

// trimOptions describes the options of XADD or XTRIM.
type trimOptions struct {
	end        int  // index of the first argument after the options
	limit      int  // index of LIMIT, or 0
	idempotent bool // IDMP or IDMPAUTO
}

// parseTrimOptions parses the options of XADD or XTRIM. Source:
// redis/src/t_stream.c:streamParseAddOrTrimArgsOrReply.
func parseTrimOptions(args command) (t trimOptions) {
	for t.end = 2; t.end < len(args); {
		width := 1
		switch word, more := args[t.end], len(args)-1-t.end; {
		case is(word, "NOMKSTREAM", "KEEPREF", "DELREF", "ACKED"):
		case is(word, "MAXLEN", "MINID") && more > 0:
			if width = 2; more > 1 && is(args[t.end+1], "=", "~") {
				width = 3
			}
		case is(word, "LIMIT") && more > 0:
			width, t.limit = 2, t.end
		case is(word, "IDMPAUTO") && more > 0:
			width, t.idempotent = 2, true
		case is(word, "IDMP") && more > 1:
			width, t.idempotent = 3, true
		default:
			return t
		}
		t.end += width
	}
	return t
}

// withoutLimit removes every LIMIT option. A master rewrites ~ to an exact threshold but keeps the
// accompanying LIMIT, which replicas ignore.
func withoutLimit(args command) command {
	for at := parseTrimOptions(args).limit; at != 0; at = parseTrimOptions(args).limit {
		args = slices.Concat(args[:at], args[at+2:])
	}
	return args
}

func xadd(dst []command, args command, _ int64) ([]command, string) {
	t := parseTrimOptions(args)
	switch entry := args[t.end:]; {
	case len(entry) < 3:
		return nil, malformed
	case t.idempotent && bytes.HasSuffix(entry[0], []byte("*")): // a duplicate: no ID was assigned and nothing was added
		return dst, ""
	}
	return append(dst, withoutLimit(args)), ""
}

func xtrim(dst []command, args command, _ int64) ([]command, string) {
	if parseTrimOptions(args).end < len(args) {
		return nil, malformed
	}
	return append(dst, withoutLimit(args)), ""
}
