package settings

import (
	"math"
	"slices"
	"strconv"

	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/fsm/types/timeseries/config"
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
			d.parse = seriesParsers[d.Name]
			d.Default = d.Format(system.Value{Name: d.Name, N: logged.Default})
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
	case s.Text:
		return text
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

// Logged converts a canonical value of a cluster-wide setting to the form that the log stores.
func (d *Setting) Logged(canonical string) system.Value {
	if system.IsText(d.Name) {
		return system.Value{Name: d.Name, Text: canonical}
	}
	return system.Value{Name: d.Name, N: d.Encode(canonical)}
}

// Format is the inverse of Logged.
func (d *Setting) Format(v system.Value) string {
	if system.IsText(d.Name) {
		return v.Text
	}
	return d.Decode(v.N)
}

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
		f := math.Float64frombits(uint64(n))
		if t.Min == 0 {
			return config.FormatDistance(f)
		}
		return strconv.FormatFloat(f, 'g', -1, 64)
	}
	return strconv.FormatInt(n, 10)
}
