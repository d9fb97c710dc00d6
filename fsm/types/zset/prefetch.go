package zset

import (
	"strconv"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/keyspace"
)

// The bits of keyspace.Use for a command whose last two arguments are a score, or an increment, and a member.
const (
	setsScore = keyspace.TypeUse << iota
	addsScore
)

// Locate implements keyspace.Prefetchable.
func (s *Set) Locate(args [][]byte, use keyspace.Use) keyspace.Location {
	member := args[2]
	if use&keyspace.Writes != 0 { // the member follows a score, or a longitude and latitude
		member = args[len(args)-1]
	}
	return keyspace.Location{Table: s.byMember, Member: member, Bytes: [2][]byte{s.small}}
}

// LocateInIndex implements keyspace.Indexed. It finds where the member is, and will be, in the order by score.
func (s *Set) LocateInIndex(args [][]byte, use keyspace.Use, member *dict.Probe, probes *[2]dict.Probe) (n int) {
	add := func(score float64, intent dict.Intent) {
		p := &probes[n]
		p.Table, p.Pos, p.Key, p.Intent = s.byScore, sortableScore(score), member.Key, intent
		n++
	}
	var old float64
	r, found := member.Record()
	if found {
		old = decode(r.Data)
	}
	if use&(setsScore|addsScore) != 0 {
		score := guessScore(args[len(args)-2])
		if use&addsScore != 0 {
			score += old
		}
		if found && score == old {
			return 0
		}
		add(score, dict.ToPut)
	}
	switch {
	case found && use&keyspace.Writes != 0:
		add(old, dict.ToDelete)
	case found:
		add(old, dict.ToGet)
	}
	return n
}

// guessScore returns the value of a score in its usual forms, and anything for other input.
func guessScore(arg []byte) float64 {
	const maxLen, maxDigits = 32, 18
	if len(arg) > maxLen {
		return 0
	}
	n := int64(0)
	for i, c := range arg {
		if c < '0' || c > '9' || i == maxDigits {
			f, _ := strconv.ParseFloat(string(arg), 64)
			return f
		}
		n = n*10 + int64(c-'0')
	}
	return float64(n)
}
