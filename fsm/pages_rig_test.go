package fsm

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/entry"
)

// reclaimAll is spillAll that also frees the disk space of deleted pages.
func reclaimAll(m *Machine) {
	spillAll(m)
	m.spiller.Reclaim()
	spillAll(m)
}

// pagedLines are commands for long values. In a line, # is the number of a key, the same throughout. N is a number
// below 300, V a value, and {text} is repeated up to 200 times, with I counting up across all lines.
var pagedLines = [][]string{
	{
		"RPUSH list# {V}", "RPUSH list# {V}", "LPUSH list# {V}", "RPUSH list# {I}", "LPOP list# N", "RPOP list# N", "LPOP list#", "RPOP list#",
		"LSET list# N V", "LSET list# -N V", "LINSERT list# BEFORE V V", "LREM list# 0 V", "LREM list# -2 V", "LREM list# 1 V",
		"LTRIM list# N -1", "LTRIM list# 1 -N", "LMOVE list# list0 LEFT RIGHT", "LRANGE list# N -N", "LINDEX list# N",
		"LPOS list# V RANK -1 COUNT 0", "SORT list# ALPHA LIMIT N 3", "COPY list# list1 REPLACE", "RENAME list# list2", "DUMP list#",
		"RPUSH list# rare {V}", "LREM list# 0 rare", "LREM list# -3 rare", "LINSERT list# AFTER rare V", "LPOS list# rare RANK -2 MAXLEN 1N",
	},
	{
		"{XADD stream# I-0 f V;}", "{XADD stream# I-1 f I;}", "{XADD stream# I-* f I g V;}", "XADD stream# MAXLEN ~ 3N I-0 f V",
		"XDEL stream# {R-0 R-1}", "XDEL stream# R-0", "XTRIM stream# MAXLEN 2N", "XTRIM stream# MINID R", "XTRIM stream# MINID ~ R LIMIT N",
		"XTRIM stream# MAXLEN N ACKED", "XTRIM stream# MINID ~ R DELREF", "XGROUP CREATE stream# g 0", "XGROUP SETID stream# g R",
		"XGROUP SETID stream# g $; XCLAIM stream# g c 0 {R-0} R-1 FORCE JUSTID; XTRIM stream# MAXLEN N ACKED", "XTRIM stream# MAXLEN ~ N LIMIT 1N DELREF",
		"XREADGROUP GROUP g c COUNT N STREAMS stream# >", "XREADGROUP GROUP g c COUNT 5 STREAMS stream# R", "XACK stream# g {R-0}",
		"XACKDEL stream# g IDS 2 R-0 R-1", "XAUTOCLAIM stream# g d 0 R COUNT 9", "XRANGE stream# R R", "XREVRANGE stream# R - COUNT N",
		"XREAD COUNT N STREAMS stream# R", "XINFO STREAM stream#", "XINFO GROUPS stream#", "XDEL stream# {D-0 D-1}; XSETID stream# R-5",
		"COPY stream# stream1 REPLACE", "RENAME stream# stream2", "DUMP stream#",
	},
	{
		"TS.CREATE timeseries# CHUNK_SIZE 48 DUPLICATE_POLICY LAST", "TS.CREATE timeseries# CHUNK_SIZE 128 DUPLICATE_POLICY SUM LABELS a b",
		"TS.MADD {timeseries# I N.N}", "TS.MADD {timeseries# I N.N}", "TS.MADD {timeseries# R N}", "TS.ADD timeseries# R N CHUNK_SIZE 48",
		"TS.DEL timeseries# R R", "TS.DEL timeseries# R +", "TS.ALTER timeseries# RETENTION 2N", "TS.ALTER timeseries# RETENTION 0",
		"TS.RANGE timeseries# R R", "TS.REVRANGE timeseries# - R AGGREGATION avg 1N", "TS.INFO timeseries# DEBUG",
		"TS.CREATERULE timeseries# timeseries0 AGGREGATION max 3", "COPY timeseries# timeseries1 REPLACE", "DUMP timeseries#",
	},
}

var (
	repeated          = regexp.MustCompile(`\{[^}]*\}`)
	pagedPlaceholders = regexp.MustCompile(`\b[VIRD]\b|(\b|\d)N\b`)
)

// pagedCommands expands one of the lines of a type. R is one of the last thousand I, and D counts down from the last.
func (g *generator) pagedCommands(lines []string) []entry.Command {
	text := strings.ReplaceAll(lines[g.IntN(len(lines))], "#", fmt.Sprint(g.IntN(3)))
	text = repeated.ReplaceAllStringFunc(text, func(s string) string { return strings.Repeat(s[1:len(s)-1]+" ", 1+g.IntN(200)) })
	down := 2*g.sequence + 2
	text = pagedPlaceholders.ReplaceAllStringFunc(text, func(word string) string {
		switch word {
		case "V":
			if g.IntN(40) == 0 {
				return strings.Repeat("long", 1100+g.IntN(2))
			}
			return strings.Repeat("value", 1+20*g.IntN(8))
		case "I":
			g.sequence++
			return strconv.Itoa(g.sequence)
		case "R":
			return strconv.Itoa(g.sequence - g.IntN(min(g.sequence+1, 1000)))
		case "D":
			down = max(down-1, 0)
			return strconv.Itoa(down / 2)
		}
		return word[:len(word)-1] + strconv.Itoa(g.IntN(300))
	})
	return writes(strings.Split(strings.TrimSuffix(strings.TrimSpace(text), ";"), ";")...)
}

// pagedUnit returns commands for long values of any type.
func (g *generator) pagedUnit() entry.Proposal {
	return g.pagedUnitOf(pagedLines[g.IntN(len(pagedLines))])
}

// pagedUnitOf returns a pipeline or a transaction, which may exceed a limit at its end.
func (g *generator) pagedUnitOf(lines []string) entry.Proposal {
	p := entry.Proposal{Atomic: g.IntN(3) == 0}
	for range 1 + g.IntN(5) {
		p.Commands = append(p.Commands, g.pagedCommands(lines)...)
	}
	if p.Atomic && g.IntN(2) == 0 {
		p.Commands = append(p.Commands, writes("SETRANGE huge 9000000 x", "DEL huge")...)
	}
	return p
}
