package clients

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

// The options are those of Valkey 9.1. Where Redis has the same option, errors follow Redis.

const (
	errListID resp.Error = "ERR Invalid client ID"
	errKillID resp.Error = "ERR client-id should be greater than 0"
)

// A Parser parses the options of CLIENT LIST or CLIENT KILL.
type Parser struct {
	Kill       bool  // the command is CLIENT KILL, for which SKIPME defaults to yes
	Caller     int64 // the ID that SKIPME excludes
	Databases  int
	UserExists func(name string) bool
}

// Parse returns the Filter for args. A repeated option replaces the earlier one, as in Redis, except
// that NOT-ID accumulates.
func (p *Parser) Parse(args [][]byte) (*Filter, error) {
	f := &Filter{Is: make(map[string]string), IsNot: make(map[string]string)}
	skipMe := p.Kill
	for len(args) > 0 {
		if len(args) < 2 {
			return nil, resp.ErrSyntax
		}
		option, value, rest := spec.Upper(args[0]), args[1], args[2:]
		var err error
		switch option {
		case "ID":
			f.IDs, rest, err = p.ids(args[1:])
		case "NOT-ID":
			f.NotIDs, rest, err = appendIDs(f.NotIDs, args[1:], 1)
		case "SKIPME":
			word := spec.Upper(value)
			if skipMe = word == "YES"; !skipMe && word != "NO" {
				err = resp.ErrSyntax
			}
		case "MAXAGE":
			f.MinAge, err = parseSeconds("maxage", value)
		case "IDLE":
			f.MinIdle, err = parseSeconds("idle", value)
		default:
			err = p.property(f, option, string(value))
		}
		if err != nil {
			return nil, err
		}
		args = rest
	}
	if skipMe {
		f.NotIDs = append(f.NotIDs, p.Caller)
	}
	return f, nil
}

// ids parses the values of ID. Redis's CLIENT LIST accepts any integer, and takes all further
// arguments for IDs.
func (p *Parser) ids(args [][]byte) (ids []int64, rest [][]byte, err error) {
	if p.Kill {
		if ids, rest, err = appendIDs(nil, args, 1); err != nil {
			err = errKillID
		}
		return ids, rest, err
	}
	if ids, rest, err = appendIDs(nil, args, math.MinInt64); err != nil || len(rest) > 0 && !isOption(spec.Upper(rest[0])) {
		err = errListID
	}
	return ids, rest, err
}

// appendIDs appends the integers at the start of args, of which there must be at least one.
func appendIDs(ids []int64, args [][]byte, minID int64) (_ []int64, rest [][]byte, err error) {
	for rest = args; len(rest) > 0; rest = rest[1:] {
		id, ok := decimal.ParseInt(rest[0])
		if !ok {
			break
		}
		if id < minID {
			return nil, nil, errKillID
		}
		ids = append(ids, id)
	}
	if len(rest) == len(args) {
		return nil, nil, resp.ErrSyntax
	}
	return ids, rest, nil
}

func isOption(word string) bool {
	switch word {
	case "ID", "NOT-ID", "SKIPME", "MAXAGE", "IDLE":
		return true
	}
	return properties[strings.TrimPrefix(word, "NOT-")] != nil
}

func parseSeconds(name string, value []byte) (time.Duration, error) {
	n, ok := decimal.ParseInt(value)
	switch {
	case !ok:
		return 0, resp.Error("ERR " + name + " is not an integer or out of range")
	case n < 1:
		return 0, resp.Error("ERR " + name + " should be greater than 0")
	}
	return time.Duration(min(n, int64(math.MaxInt64/time.Second))) * time.Second, nil
}

// property adds a condition to f.Is or f.IsNot.
func (p *Parser) property(f *Filter, option, value string) (err error) {
	name, negated := strings.CutPrefix(option, "NOT-")
	switch name {
	case "TYPE":
		value, err = parseType(value)
	case "USER":
		if !p.UserExists(value) {
			err = resp.Error("ERR No such user '" + value + "'")
		}
	case "FLAGS":
		err = checkLetters(option, value, "bcdeirtuxABEIMNOPRSTU")
	case "CAPA":
		err = checkLetters(option, value, "r")
	case "DB":
		value, err = p.parseDB(option, value)
	default:
		if properties[name] == nil {
			err = resp.ErrSyntax
		}
	}
	if negated {
		f.IsNot[name] = value
	} else {
		f.Is[name] = value
	}
	return err
}

// parseType parses a client type. Raft peers are not clients, so MASTER matches nothing and REPLICA
// matches only Redis servers that replicate from a node.
func parseType(word string) (string, error) {
	switch kind := spec.Upper([]byte(word)); kind {
	case "NORMAL", "MASTER", "REPLICA", "PUBSUB":
		return kind, nil
	case "PRIMARY":
		return "MASTER", nil
	case "SLAVE":
		return "REPLICA", nil
	}
	return "", resp.Error("ERR Unknown client type '" + word + "'")
}

func checkLetters(option, value, known string) error {
	if containsAll(known, value) {
		return nil
	}
	name, negated := strings.CutPrefix(option, "NOT-")
	if !negated {
		option = "provided"
	}
	return resp.Error("ERR Unknown " + strings.ToLower(name) + " found in the " + option + " filter: " + value)
}

func (p *Parser) parseDB(option, value string) (string, error) {
	n, ok := decimal.ParseInt([]byte(value))
	switch {
	case !ok || n != int64(int32(n)):
		return "", resp.Error("ERR " + option + " is not an integer or out of range")
	case n < 0 || n >= int64(p.Databases):
		return "", resp.Error(fmt.Sprintf("ERR %s number should be between 0 and %d", option, p.Databases-1))
	}
	return strconv.FormatInt(n, 10), nil
}
