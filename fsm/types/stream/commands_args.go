package stream

import (
	"bytes"
	"strconv"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/base/cfloat"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
)

// Redis parses stream IDs as C strings, so the parsers in this file stop at a NUL.

// maxIDText is the maximum length of an ID argument.
const maxIDText = 127

// parseAnyID parses an ID, "-" (the minimum) or "+" (the maximum). defaultSeq is used if the ID has
// no sequence number. Source: redis/src/t_stream.c:streamGenericParseIDOrReply.
func parseAnyID(arg []byte, defaultSeq uint64) (ID, error) {
	switch {
	case len(arg) <= maxIDText && command.Is(arg, "-"):
		return ID{}, nil
	case len(arg) <= maxIDText && command.Is(arg, "+"):
		return MaxID, nil
	}
	return parseStrictID(arg, defaultSeq)
}

// parseStrictID is like parseAnyID but rejects "-" and "+".
func parseStrictID(arg []byte, defaultSeq uint64) (ID, error) {
	id, more, err := splitID(arg)
	if err != nil || more == nil {
		id.Seq = defaultSeq
		return id, err
	}
	seq, ok := parseUint(more)
	if !ok {
		return id, resp.ErrStreamID
	}
	id.Seq = seq
	return id, nil
}

// splitID parses the millisecond part of an ID. It also returns the unparsed sequence part, or nil
// if there is none.
func splitID(arg []byte) (id ID, more []byte, err error) {
	if len(arg) > maxIDText {
		return id, nil, resp.ErrStreamID
	}
	first, rest, split := bytes.Cut(command.CutNUL(arg), []byte{'-'})
	ms, ok := parseUint(first)
	if !ok {
		return id, nil, resp.ErrStreamID
	}
	if split {
		more = rest[:len(rest):len(rest)]
		if more == nil {
			more = []byte{}
		}
	}
	return ID{MS: ms}, more, nil
}

// parseUint follows Redis's string2ull: it tries a strict parse, then falls back to C's strtoull,
// which accepts leading spaces, zeros and a sign. A minus negates modulo 2^64.
func parseUint(b []byte) (uint64, bool) {
	if n, ok := decimal.ParseInt(b); ok {
		return uint64(n), n >= 0
	}
	for len(b) > 0 && cfloat.IsSpace(b[0]) {
		b = b[1:]
	}
	negative := len(b) > 0 && b[0] == '-'
	if negative || len(b) > 0 && b[0] == '+' {
		b = b[1:]
	}
	u, err := strconv.ParseUint(string(b), 10, 64)
	if err != nil {
		return 0, false
	}
	if negative {
		u = -u
	}
	return u, true
}

// parseStartID parses the start of an interval. A "(" prefix makes it exclusive.
func parseStartID(arg []byte) (ID, error) {
	if len(arg) < 2 || arg[0] != '(' {
		return parseAnyID(arg, 0)
	}
	id, err := parseStrictID(arg[1:], 0)
	if err != nil {
		return id, err
	}
	id, ok := id.Next()
	if !ok {
		return id, errStreamStart
	}
	return id, nil
}

// parseEndID is like parseStartID for the end of an interval.
func parseEndID(arg []byte) (ID, error) {
	const all = 1<<64 - 1
	if len(arg) < 2 || arg[0] != '(' {
		return parseAnyID(arg, all)
	}
	id, err := parseStrictID(arg[1:], all)
	if err != nil {
		return id, err
	}
	id, ok := id.Prev()
	if !ok {
		return id, errStreamEnd
	}
	return id, nil
}

func parseStrictIDs(args command.Args) (ids []ID, err error) {
	ids = make([]ID, len(args))
	for i, arg := range args {
		if ids[i], err = parseStrictID(arg, 0); err != nil {
			return nil, err
		}
	}
	return ids, nil
}

// addOptions are the options of XADD and XTRIM.
type addOptions struct {
	id       ID
	hasID    bool // false for "*"
	hasSeq   bool // false for "ms-*"
	noCreate bool
	trims    bool
	trim     Trim
	limit    int64
	hasLimit bool
	refs     refMode
	once     idempotentAdd
}

// parseAddOptions parses the options and returns the number of arguments consumed, excluding XADD's
// ID. Source: redis/src/t_stream.c:streamParseAddOrTrimArgsOrReply.
func parseAddOptions(v *keyspace.View, args command.Args, xadd bool) (o addOptions, n int, err error) {
	refs := v.ClusterVersion >= feature.StreamRefs
	for ; n < len(args); n++ {
		word, more := args[n], len(args)-1-n
		switch {
		case xadd && command.Is(word, "*"):
			return o, n, o.complete(v, xadd)
		case (command.Is(word, "MAXLEN") || command.Is(word, "MINID")) && more > 0:
			used, err := o.parseStrategy(args[n:])
			if err != nil {
				return o, n, err
			}
			n += used
		case command.Is(word, "LIMIT") && more > 0:
			n++
			if o.limit, err = command.ParseInt(args[n]); err != nil {
				return o, n, err
			}
			if o.limit < 0 {
				return o, n, errTrimLimit
			}
			o.hasLimit = true
		case xadd && command.Is(word, "NOMKSTREAM"):
			o.noCreate = true
		case refs && o.refs.parse(word):
		case refs && xadd && (command.Is(word, "IDMPAUTO") && more > 0 || command.Is(word, "IDMP") && more > 1):
			used := 1
			if command.Is(word, "IDMP") {
				used = 2
			}
			if err = o.once.parse(args[n+1:][:used]); err != nil {
				return o, n, err
			}
			n += used
		case xadd:
			if err = o.parseID(word); err != nil {
				return o, n, err
			}
			if o.once.producer != nil && !v.Imported { // a master propagates the option with the ID
				return o, n, errIdmpExplicitID
			}
			return o, n, o.complete(v, xadd)
		default:
			return o, n, resp.ErrSyntax
		}
	}
	return o, n, o.complete(v, xadd)
}

// parseStrategy parses MAXLEN or MINID and returns the number of arguments consumed after the
// keyword.
func (o *addOptions) parseStrategy(args command.Args) (used int, err error) {
	if o.trims {
		return 0, errTrimBoth
	}
	used = 1
	if len(args) > 2 && (command.Is(args[1], "~") || command.Is(args[1], "=")) {
		o.trim.Whole = command.Is(args[1], "~")
		used = 2
	}
	o.trims, o.trim.ByID = true, command.Is(args[0], "MINID")
	if o.trim.ByID {
		o.trim.MinID, err = parseStrictID(args[used], 0)
		return used, err
	}
	n, err := command.ParseInt(args[used])
	if err == nil && n < 0 {
		err = errTrimMaxLen
	}
	o.trim.MaxLen = uint64(n)
	return used, err
}

// parseID parses XADD's ID.
func (o *addOptions) parseID(arg []byte) (err error) {
	o.hasID, o.hasSeq = true, true
	id, more, err := splitID(arg)
	if err == nil && len(more) == 1 && more[0] == '*' {
		o.id, o.hasSeq = id, false
		return nil
	}
	o.id, err = parseStrictID(arg, 0)
	return err
}

// complete validates the combination of options. With "~", LIMIT defaults to the number of entries
// in 100 stream nodes.
func (o *addOptions) complete(v *keyspace.View, xadd bool) error {
	switch {
	case o.limit > 0 && !o.trims:
		return errTrimLimitAlone
	case !xadd && !o.trims:
		return errTrimNothing
	case o.hasLimit && !o.trim.Whole:
		return errTrimLimitExact
	case !o.hasLimit && o.trim.Whole:
		o.limit = int64(100 * configAt(v).node.Entries)
		if o.limit <= 0 {
			o.limit = 10_000
		}
		o.limit = min(o.limit, 1_000_000)
	}
	o.trim.Limit = int(o.limit)
	return nil
}
