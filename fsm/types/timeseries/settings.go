package timeseries

import (
	"bytes"
	"math"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/internal/base/cfloat"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types/timeseries/config"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
)

// settings holds the options of TS.CREATE, apart from the labels.
type settings struct {
	retention int64 // in milliseconds; 0 keeps all samples
	// With policyLast, a new sample is dropped if it is within both distances of the newest.
	ignoreTime  int64
	ignoreValue float64

	chunkSize    int32
	policy       policy
	uncompressed bool // selects the form in RDB files, and how chunkSize counts
}

var defaults = settings{chunkSize: 4096, policy: policyBlock}

const minChunkSize, maxChunkSize = config.MinChunkSize, config.MaxChunkSize

func (s *settings) valid() bool {
	return s.retention >= 0 && s.ignoreTime >= 0 && s.ignoreValue >= 0 && s.chunkSize >= minChunkSize && s.chunkSize <= maxChunkSize &&
		int(s.policy) < len(policyNames)
}

// policy decides between two samples with the same time. Its number is stored in snapshots and RDB files.
type policy uint8

const (
	policyNone policy = iota // follows ts-duplicate-policy; see policyOf
	policyBlock
	policyLast
	policyFirst
	policyMin
	policyMax
	policySum
)

var policyNames = [...]string{"", "block", "last", "first", "min", "max", "sum"}

// resolve returns the value to keep. A number never gives way to NaN.
func (p policy) resolve(old, next float64) (float64, error) {
	switch oldNaN, nextNaN := math.IsNaN(old), math.IsNaN(next); {
	case p <= policyBlock, oldNaN != nextNaN && p >= policyMin:
		return old, errDuplicate
	case oldNaN:
		return next, nil
	case nextNaN, p == policyFirst, p == policyMin && old < next, p == policyMax && old > next:
		return old, nil
	case p == policySum:
		return old + next, nil
	}
	return next, nil
}

// option returns the position of the first argument that is word, or -1. Like Redis, it also matches keys, values and labels.
func option(args command.Args, word string) int {
	for i, arg := range args {
		if len(arg) == len(word) && command.Is(arg, word) {
			return i
		}
	}
	return -1
}

// argument returns args[i], or nil if there are too few.
func argument(args command.Args, i int) []byte {
	if i >= len(args) {
		return nil
	}
	return args[i]
}

// wrongArity returns the arity error of a call.
func wrongArity(args command.Args) error { return resp.WrongArity(string(args[0])) }

// parseDouble parses a number as Redis's core does, which accepts infinities but no NaN.
func parseDouble(v *keyspace.View, arg []byte, errInvalid resp.Error) (float64, error) {
	command.SpendOnNumbers(v, arg)
	return cfloat.ParseDoubleOr(arg, errInvalid)
}

// parseSeries returns an empty series with the options of a call.
func parseSeries(t *keyspace.Txn, args command.Args) (s *Series, err error) {
	s = &Series{settings: configured(&t.View).settings, ws: t.Workspace()}
	if s.labels, err = parseLabels(args); err == nil {
		err = s.settings.parse(&t.View, args)
	}
	return s, err
}

func parseLabels(args command.Args) (keyspace.Labels, error) {
	at := option(args, "LABELS")
	if at < 0 {
		return nil, nil
	}
	words, size := args[at+1:], 0
	for pair := range slices.Chunk(words[:len(words)&^1], 2) {
		if len(pair[0]) == 0 || len(pair[1]) == 0 || bytes.ContainsAny(pair[1], "(),") {
			return nil, errLabels
		}
		size += len(pair[0]) + len(pair[1])
	}
	if len(words)/2 > maxLabels || size > maxLabelBytes {
		return nil, errManyLabels
	}
	return keyspace.NewLabels(words), nil
}

// parse changes the settings that a call names.
func (s *settings) parse(v *keyspace.View, args command.Args) (err error) {
	if at := option(args, "RETENTION"); at > 0 {
		var ok bool
		if s.retention, ok = decimal.ParseInt(argument(args, at+1)); !ok {
			return errRetention
		} else if s.retention < 0 {
			return errNegativeRetention
		}
	}
	if at := option(args, "CHUNK_SIZE"); at > 0 {
		size, ok := decimal.ParseInt(argument(args, at+1))
		if !ok {
			return errChunkSize
		} else if size < minChunkSize || size > maxChunkSize || size%8 != 0 {
			return errChunkSizeRange
		}
		s.chunkSize = int32(size)
	}
	if s.uncompressed, err = parseEncoding(args); err != nil {
		return err
	}
	if s.policy, err = parsePolicy(args, "DUPLICATE_POLICY", s.policy); err != nil {
		return err
	}
	return s.parseIgnore(v, args)
}

func parseEncoding(args command.Args) (uncompressed bool, err error) {
	switch at := option(args, "ENCODING"); {
	case at < 0:
		return option(args, "UNCOMPRESSED") > 0 && option(args, "COMPRESSED") < 0, nil
	case at+1 == len(args):
		return false, wrongArity(args)
	case command.Is(args[at+1], "UNCOMPRESSED"):
		return true, nil
	case command.Is(args[at+1], "COMPRESSED"):
		return false, nil
	}
	return false, errEncoding
}

func parsePolicy(args command.Args, word string, fallback policy) (policy, error) {
	at := option(args, word)
	switch {
	case at < 0:
		return fallback, nil
	case at+1 == len(args):
		return 0, errNoPolicy
	}
	for p := policyBlock; p <= policySum; p++ {
		if name := args[at+1]; len(name) == len(policyNames[p]) && strings.EqualFold(string(name), policyNames[p]) {
			return p, nil
		}
	}
	return 0, errPolicy
}

func (s *settings) parseIgnore(v *keyspace.View, args command.Args) error {
	at := option(args, "IGNORE")
	if at < 0 {
		return nil
	}
	time, ok := decimal.ParseInt(argument(args, at+1))
	value, err := parseDouble(v, argument(args, at+2), errIgnore)
	switch {
	case !ok || err != nil:
		return errIgnore
	case time < 0 || value < 0:
		return errNegativeIgnore
	}
	s.ignoreTime, s.ignoreValue = time, value
	return nil
}
