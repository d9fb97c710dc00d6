package translate

import (
	"bytes"
	_ "embed"
	"slices"
)

const noGroupTrim = "RaftKV cannot trim with DELREF or ACKED"

// trimOptions holds the parsed options of XADD or XTRIM.
type trimOptions struct {
	end        int  // index of the first argument after the options
	noCreate   bool // NOMKSTREAM
	rule       [][]byte
	byGroups   bool // DELREF or ACKED
	idempotent bool // IDMP or IDMPAUTO
	changed    bool // some options must be removed
}

// parseTrimOptions parses the options of XADD or XTRIM. A master rewrites ~ to an exact threshold
// but keeps the accompanying LIMIT, which replicas ignore. Source:
// redis/src/t_stream.c:streamParseAddOrTrimArgsOrReply.
func parseTrimOptions(args command) (t trimOptions) {
	for t.end = 2; t.end < len(args); {
		width := 1
		switch word, more := args[t.end], len(args)-1-t.end; {
		case is(word, "NOMKSTREAM"):
			t.noCreate = true
		case is(word, "MAXLEN", "MINID") && more > 0:
			if width = 2; more > 1 && is(args[t.end+1], "=", "~") {
				width = 3
			}
			t.rule = args[t.end : t.end+width]
		case is(word, "LIMIT") && more > 0:
			width, t.changed = 2, true
		case is(word, "KEEPREF", "DELREF", "ACKED"):
			t.byGroups, t.changed = !is(word, "KEEPREF"), true
		case is(word, "IDMPAUTO") && more > 0:
			width, t.idempotent, t.changed = 2, true, true
		case is(word, "IDMP") && more > 1:
			width, t.idempotent, t.changed = 3, true, true
		default:
			return t
		}
		t.end += width
	}
	return t
}

func xadd(dst []command, args command, _ int64) ([]command, string) {
	t := parseTrimOptions(args)
	switch entry := args[t.end:]; {
	case len(entry) < 3:
		return nil, malformed
	case t.idempotent && bytes.HasSuffix(entry[0], []byte("*")): // a duplicate: no ID was assigned and nothing was added
		return dst, ""
	case t.byGroups && t.rule != nil:
		return nil, noGroupTrim
	case !t.changed:
		return append(dst, args), ""
	case t.noCreate:
		return append(dst, slices.Concat(args[:2], newCommand("NOMKSTREAM"), t.rule, entry)), ""
	default:
		return append(dst, slices.Concat(args[:2], t.rule, entry)), ""
	}
}

func xtrim(dst []command, args command, _ int64) ([]command, string) {
	switch t := parseTrimOptions(args); {
	case t.end < len(args) || t.rule == nil:
		return nil, malformed
	case t.byGroups:
		return nil, noGroupTrim
	case !t.changed:
		return append(dst, args), ""
	default:
		return append(dst, slices.Concat(args[:2], t.rule)), ""
	}
}

// removeScript emulates XDELEX and XACKDEL, whose effect depends on the state of the consumer groups.
//
//go:embed remove.lua
var removeScript []byte

func xdelex(dst []command, args command, _ int64) ([]command, string) {
	mode, ids := parseRemoval(args[2:])
	switch {
	case ids == nil:
		return nil, malformed
	case mode == "KEEPREF":
		return append(dst, append(newCommand("XDEL", args[1]), ids...)), ""
	}
	return append(dst, append(newCommand("EVAL", removeScript, []byte("1"), args[1], []byte("XDELEX"), []byte(mode), nil), ids...)), ""
}

func xackdel(dst []command, args command, _ int64) ([]command, string) {
	mode, ids := parseRemoval(args[3:])
	if ids == nil {
		return nil, malformed
	}
	return append(dst, append(newCommand("EVAL", removeScript, []byte("1"), args[1], []byte("XACKDEL"), []byte(mode), args[2]), ids...)), ""
}

// parseRemoval parses "[KEEPREF | DELREF | ACKED] IDS numids id [id ...]", in any order. ids is nil
// if args is malformed.
func parseRemoval(args [][]byte) (mode string, ids [][]byte) {
	mode = "KEEPREF"
	for i := 0; i < len(args); i++ {
		switch {
		case is(args[i], "KEEPREF", "DELREF", "ACKED"):
			mode = string(bytes.ToUpper(args[i]))
		case is(args[i], "IDS") && ids == nil:
			ids, _ = countedArgs(args, i+1, 1)
			i += 1 + len(ids)
		default:
			return "", nil
		}
	}
	return mode, ids
}
