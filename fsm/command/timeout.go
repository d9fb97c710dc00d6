package command

import (
	"math"
	"math/big"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/base/cfloat"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
)

// LongestTimeout returns the maximum blocking timeout in milliseconds at the given wall time. In
// cluster version feature.Redis72 and later, the resulting deadline must fit in an int64.
func LongestTimeout(version uint64, wall int64) int64 {
	if version < feature.Redis72 {
		return math.MaxInt64
	}
	return math.MaxInt64 - wall
}

// MaxTimeoutAt is LongestTimeout at v's time and cluster version.
func MaxTimeoutAt(v *keyspace.View) int64 { return LongestTimeout(v.ClusterVersion, v.Wall()) }

// CheckTimeout validates the timeout of a blocking command and charges for parsing it.
func CheckTimeout(v *keyspace.View, arg []byte) error {
	if _, whole := decimal.ParseInt(arg); !whole {
		v.Spend(cfloat.ParseLongDoubleSteps(arg))
	}
	_, err := ParseTimeout(arg, MaxTimeoutAt(v))
	if err == resp.ErrTimeoutRange && v.ClusterVersion < feature.Redis72 {
		return resp.ErrTimeoutBelow0
	}
	return err
}

// ParseTimeout converts a timeout in seconds to milliseconds, rounding up. A tiny negative value
// rounds to 0 and is accepted. Source: redis/src/timeout.c:getTimeoutFromObjectOrReply (7.2).
func ParseTimeout(arg []byte, maxTimeout int64) (ms int64, err error) {
	if n, ok := decimal.ParseInt(arg); ok && n >= 0 && n <= maxTimeout/1000 { // fast path
		return n * 1000, nil
	}
	d, err := cfloat.ParseLongDouble(string(arg))
	switch {
	case err != nil:
		return 0, resp.ErrTimeoutFloat
	case d.Inf && arg[0] != '-':
		return 0, resp.ErrTimeoutRange
	case d.Inf:
		return 0, resp.ErrTimeoutBelow0
	case d.F == nil:
		return 0, nil
	}
	exact := new(big.Float).SetPrec(cfloat.Precision).Mul(d.F, big.NewFloat(1000))
	switch {
	case exact.Cmp(big.NewFloat(-1)) <= 0:
		return 0, resp.ErrTimeoutBelow0
	case exact.Cmp(new(big.Float).SetInt64(maxTimeout)) > 0:
		return 0, resp.ErrTimeoutRange
	}
	ms, accuracy := exact.Int64()
	if accuracy == big.Below { // truncated
		ms++
	}
	return ms, nil
}
