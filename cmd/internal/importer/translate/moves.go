package translate

import (
	"bytes"
	_ "embed"
	"slices"
	"strconv"

	"github.com/raftkv/raftkv/resp/decimal"
)

// Redis 8.10 and 8.12 replicate their move commands without the moved elements, so Lua scripts
// emulate the commands. The target may be a cluster that does not have LMOVEM yet.
var (
	//go:embed lmovem.lua
	lmovemScript []byte
	//go:embed zmove.lua
	zmoveScript []byte
)

// evalMove returns an EVAL of script with the source and destination keys of move.
func evalMove(script []byte, move command, args ...[]byte) command {
	return append(newCommand("EVAL", script, []byte("2"), move[1], move[2]), args...)
}

func moveKeys(dst [][]byte, args command) [][]byte { return append(dst, args[1:min(3, len(args))]...) }

// lmovem translates LMOVEM source destination from to [<COUNT | EXACTLY> n <OBO | BULK>].
func lmovem(dst []command, args command, _ int64) ([]command, string) {
	switch {
	case !is(args[3], "LEFT", "RIGHT") || !is(args[4], "LEFT", "RIGHT"):
		return nil, malformed
	case len(args) == 5:
		return append(dst, newCommand("LMOVE", args[1:]...)), ""
	case len(args) != 8 || !is(args[5], "COUNT", "EXACTLY") || !isPositive(args[6]) || !is(args[7], "OBO", "BULK"):
		return nil, malformed
	}
	return append(dst, evalMove(lmovemScript, args, bytes.ToUpper(args[3]), bytes.ToUpper(args[4]), args[6], bytes.ToUpper(args[7]))), ""
}

// blmovem translates BLMOVEM, which has a timeout after the two ends.
func blmovem(dst []command, args command, now int64) ([]command, string) {
	return lmovem(dst, slices.Concat(args[:5], args[6:]), now)
}

// zmove translates ZMOVE source destination <MIN | MAX | BYSCORE min max> [COUNT n].
func zmove(dst []command, args command, _ int64) ([]command, string) {
	selection, count := args[3:], int64(0)
	if n := len(selection); n > 2 && is(selection[n-2], "COUNT") && isPositive(selection[n-1]) {
		count, _ = decimal.ParseInt(selection[n-1])
		selection = selection[:n-2]
	}
	var zrange command
	switch last := strconv.AppendInt(nil, max(count, 1)-1, 10); {
	case len(selection) == 1 && is(selection[0], "MIN"):
		zrange = newCommand("0", last)
	case len(selection) == 1 && is(selection[0], "MAX"):
		zrange = newCommand("0", last, []byte("REV"))
	case len(selection) == 3 && is(selection[0], "BYSCORE"):
		if zrange = slices.Concat(selection[1:], newCommand("BYSCORE")); count > 0 {
			zrange = append(zrange, newCommand("LIMIT", []byte("0"), args[len(args)-1])...)
		}
	default:
		return nil, malformed
	}
	return append(dst, evalMove(zmoveScript, args, newCommand("RANGE", zrange...)...)), ""
}

// zmovemember translates ZMOVEMEMBER source destination [NX | XX] MEMBERS n member... The condition
// may also come last.
func zmovemember(dst []command, args command, _ int64) ([]command, string) {
	before, members, after := cutList(args[3:], "MEMBERS", 1)
	condition := "ANY"
	for _, word := range slices.Concat(before, after) {
		if !is(word, "NX", "XX") {
			return nil, malformed
		}
		condition = string(bytes.ToUpper(word))
	}
	if members == nil {
		return nil, malformed
	}
	return append(dst, evalMove(zmoveScript, args, newCommand(condition, members[2:]...)...)), ""
}

func isPositive(word []byte) bool {
	n, ok := decimal.ParseInt(word)
	return ok && n > 0
}
