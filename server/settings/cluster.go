package settings

import (
	"math"
	"slices"
	"strconv"

	"github.com/raftkv/raftkv/fsm/system"
)

// withCluster returns list with all cluster-wide settings. A row that list already has for one adds
// what only concerns a node, such as a flag.
func withCluster(list []*Setting) []*Setting {
	for _, logged := range system.Settings() {
		if logged.Hidden {
			continue
		}
		i := slices.IndexFunc(list, func(d *Setting) bool { return d.Name == logged.Name })
		if i < 0 {
			i, list = len(list), append(list, &Setting{Name: logged.Name})
		}
		d := list[i]
		d.Scope, d.Alias, d.Since = Cluster, logged.Alias, logged.From
		if d.Kind == 0 {
			d.Type = loggedType(logged)
			d.Default = d.Decode(logged.Default)
		}
		if d.Flag != nil && !d.HasNodeValue() {
			d.Flag.NoDefault = true
		}
	}
	return list
}

func loggedType(s system.Setting) Type {
	switch {
	case s.Choices != nil:
		return oneOf(s.Choices...)
	case s.Fraction:
		return Type{Kind: Fraction, Min: s.Min, Max: s.Max}
	case s.Bytes:
		return Type{Kind: Size, Min: s.Min, Max: s.Max}
	}
	return number(s.Min, s.Max)
}

// HasNodeValue reports whether a node uses a value of its own for a cluster-wide setting until the
// cluster has one. Otherwise a node proposes its configured value to the cluster.
func (d *Setting) HasNodeValue() bool { return d.field != nil }

// Encode converts a canonical number or choice to the integer that the log stores.
func (t Type) Encode(canonical string) int64 {
	switch t.Kind {
	case Enum:
		return int64(slices.Index(t.Choices, canonical))
	case Fraction:
		f, _ := strconv.ParseFloat(canonical, 64)
		return system.FractionBits(f)
	}
	n, _ := strconv.ParseInt(canonical, 10, 64)
	return n
}

// Decode is the inverse of Encode.
func (t Type) Decode(n int64) string {
	switch t.Kind {
	case Enum:
		return t.Choices[n]
	case Fraction:
		return strconv.FormatFloat(math.Float64frombits(uint64(n)), 'g', -1, 64)
	}
	return strconv.FormatInt(n, 10)
}
