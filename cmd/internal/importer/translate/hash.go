package translate

import "slices"

// hsetex translates HSETEX in both dialects: Valkey adds NX and XX, and Redis allows options after
// the fields.
func hsetex(dst []command, args command, now int64) ([]command, string) {
	before, fields, after := cutList(args[2:], "FIELDS", 2)
	if fields == nil {
		return nil, malformed
	}
	if len(after) == 0 && (len(before) == 0 || len(before) == 1 && is(before[0], "KEEPTTL") || len(before) == 2 && is(before[0], "PXAT")) {
		return append(dst, args), ""
	}
	expiry, ok := expiryOf(slices.Concat(before, after), now)
	if !ok {
		return nil, malformed
	}
	return append(dst, slices.Concat(args[:2], expiry, fields)), ""
}

// hpexpireat moves a trailing condition before the fields. The condition cannot be dropped, because
// it may have held for only some fields.
func hpexpireat(dst []command, args command, _ int64) ([]command, string) {
	before, fields, after := cutList(args[3:], "FIELDS", 1)
	switch {
	case fields == nil || len(before)+len(after) > 1:
		return nil, malformed
	case len(after) == 0:
		return append(dst, args), ""
	}
	return append(dst, slices.Concat(args[:3], after, fields)), ""
}

// cutList splits args around a counted list: a keyword (such as FIELDS), a count n, and n items of
// width words each. The returned list includes the keyword and count, and is nil if args has no
// valid list.
func cutList(args [][]byte, keyword string, width int) (before, list, after [][]byte) {
	at := slices.IndexFunc(args, func(word []byte) bool { return is(word, keyword) })
	words, ok := countedArgs(args, at+1, width)
	if at < 0 || !ok {
		return nil, nil, nil
	}
	end := at + 2 + len(words)
	return args[:at], args[at:end], args[end:]
}
