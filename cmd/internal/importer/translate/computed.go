package translate

import (
	"bytes"
)

// The commands in this file are replicated without their results; the replica recomputes them.

// bitop rewrites the operators added in Redis 8.2 in terms of AND, OR and XOR where it can, so that
// a cluster below version 9 accepts them. The destination is the only place for intermediate
// results, so a source needed by a later step must be a different key.
func bitop(dst []command, args command, _ int64) ([]command, string) {
	op, to, first, others := args[1], args[2], args[3], args[4:]
	if is(op, "AND", "OR", "XOR", "NOT") {
		return append(dst, args), ""
	}
	step := func(op string, sources ...[]byte) command {
		return append(newCommand("BITOP", []byte(op), to), sources...)
	}
	distinct := !bytes.Equal(to, first)
	switch {
	case is(op, "ONE") && len(others) <= 1:
		return append(dst, step("XOR", args[3:]...)), ""
	case is(op, "ANDOR") && len(others) == 1:
		return append(dst, step("AND", args[3:]...)), ""
	case len(others) == 0:
		return nil, malformed
	case is(op, "ANDOR") && distinct:
		return append(dst, step("OR", others...), step("AND", to, first)), ""
	case is(op, "DIFF1") && distinct:
		return append(dst, step("OR", args[3:]...), step("XOR", to, first)), ""
	case is(op, "DIFF") && distinct:
		return append(dst, step("OR", others...), step("AND", to, first), step("XOR", to, first)), ""
	case is(op, "DIFF"):
		for _, other := range others {
			dst = append(dst, step("OR", to, other), step("XOR", to, other))
		}
		return dst, ""
	}
	return append(dst, args), ""
}

// eval handles servers before Redis 5, which replicate scripts rather than their effects.
func eval(dst []command, args command, _ int64) ([]command, string) {
	if bytes.Contains(args[1], []byte("math.random")) {
		return nil, "the script would get different random numbers in RaftKV: make it call redis.replicate_commands()"
	}
	return append(dst, args), ""
}
