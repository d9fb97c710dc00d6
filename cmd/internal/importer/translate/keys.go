package translate

import "slices"

// absoluteExpire converts EXPIRE and PEXPIRE, which servers before Redis 7 replicate verbatim, to
// an absolute time.
func absoluteExpire(name string, unit int64) func([]command, command, int64) ([]command, string) {
	return func(dst []command, args command, now int64) ([]command, string) {
		at, ok := expiresAt(now, args[2], unit)
		if !ok {
			return nil, malformed
		}
		return append(dst, append(newCommand(name, args[1], at), args[3:]...)), ""
	}
}

// setWithTTL converts SETEX and PSETEX to SET with PXAT.
func setWithTTL(unit int64) func([]command, command, int64) ([]command, string) {
	return func(dst []command, args command, now int64) ([]command, string) {
		at, ok := expiresAt(now, args[2], unit)
		if !ok || len(args) != 4 {
			return nil, malformed
		}
		return append(dst, newCommand("SET", args[1], args[3], []byte("PXAT"), at)), ""
	}
}

func restore(dst []command, args command, now int64) ([]command, string) {
	if string(args[2]) == "0" || slices.ContainsFunc(args[4:], func(word []byte) bool { return is(word, "ABSTTL") }) {
		return append(dst, args), ""
	}
	at, ok := expiresAt(now, args[2], 1)
	if !ok {
		return nil, malformed
	}
	return append(dst, slices.Concat(newCommand("RESTORE", args[1], at), args[3:], newCommand("ABSTTL"))), ""
}

func del(dst []command, args command, _ int64) ([]command, string) {
	return append(dst, newCommand("DEL", args[1])), ""
}

// bless translates Redis 8.12's BLESS <SET | CLEAR> key NO-EVICT.
func bless(dst []command, args command, _ int64) ([]command, string) {
	if is(args[1], "CLEAR") {
		return dst, ""
	}
	return nil, "RaftKV cannot protect keys from eviction"
}

func blessKeys(dst [][]byte, args command) [][]byte {
	return append(dst, args[min(2, len(args)):min(3, len(args))]...)
}

func set(dst []command, args command, now int64) ([]command, string) {
	options := args[3:]
	if len(options) == 0 || len(options) == 1 && is(options[0], "NX", "XX", "KEEPTTL") || len(options) == 2 && is(options[0], "PXAT") {
		return append(dst, args), ""
	}
	expiry, ok := expiryOf(options, now)
	if !ok {
		return nil, malformed
	}
	return append(dst, slices.Concat(args[:3], expiry)), ""
}

// msetex splits MSETEX (Redis 8.4, Valkey 9.1) into SET commands.
func msetex(dst []command, args command, now int64) ([]command, string) {
	pairs, ok := countedArgs(args, 1, 2)
	expiry, understood := expiryOf(args[2+len(pairs):], now)
	if !ok || !understood {
		return nil, malformed
	}
	for ; len(pairs) > 0; pairs = pairs[2:] {
		dst = append(dst, append(newCommand("SET", pairs[0], pairs[1]), expiry...))
	}
	return dst, ""
}

// expiryOf extracts the expiry option of SET, MSETEX or HSETEX, converted to an absolute time. It
// drops the other options: they are either conditions that are known to have held, or they affect
// only the reply.
func expiryOf(options [][]byte, now int64) (expiry [][]byte, ok bool) {
	for i := 0; i < len(options); i++ {
		switch word := options[i]; {
		case is(word, "NX", "XX", "FNX", "FXX", "GET"):
		case is(word, "KEEPTTL"):
			expiry = options[i : i+1]
		case i+1 == len(options):
			return nil, false
		case is(word, "IFEQ", "IFNE", "IFDEQ", "IFDNE"):
			i++
		case is(word, "EXAT", "PXAT"):
			expiry = options[i : i+2]
			i++
		case is(word, "EX", "PX"):
			unit := int64(1)
			if is(word, "EX") {
				unit = 1000
			}
			i++
			at, ok := expiresAt(now, options[i], unit)
			if !ok {
				return nil, false
			}
			expiry = newCommand("PXAT", at)
		default:
			return nil, false
		}
	}
	return expiry, true
}
