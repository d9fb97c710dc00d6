package settings

import (
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/fsm/types/timeseries/config"
)

// seriesParsers holds the parsers of the ts-* settings whose syntax or errors are the module's own.
var seriesParsers = map[string]func(string) (string, error){
	config.ChunkSize:       chunkSize,
	config.Compaction:      compactionPolicy,
	config.DuplicatePolicy: seriesChoice(config.DuplicatePolicy, "duplicate policy"),
	config.Encoding:        seriesChoice(config.Encoding, "encoding"),
	config.IgnoreValue:     valueDistance,
}

func chunkSize(value string) (string, error) {
	n, err := parseNumber(value, config.MinChunkSize, config.MaxChunkSize)
	if err == nil && n%8 != 0 {
		err = Error(config.BadChunkSize)
	}
	return strconv.FormatInt(n, 10), err
}

func compactionPolicy(value string) (string, error) {
	policy, err := config.ParsePolicy(value)
	switch {
	case errors.Is(err, config.ErrManyRules):
		return "", Error(err.Error())
	case err != nil:
		return "", Error("Invalid compaction policy: " + value)
	case len(policy.String()) > system.MaxSettingText:
		return "", Error("a compaction policy is limited to 4 KB")
	}
	return policy.String(), nil
}

func seriesChoice(name, noun string) func(string) (string, error) {
	all := system.Settings()
	choices := all[slices.IndexFunc(all, func(s system.Setting) bool { return s.Name == name })].Choices
	return func(value string) (string, error) {
		if canonical := strings.ToLower(value); slices.Contains(choices, canonical) {
			return canonical, nil
		}
		return "", Error("Invalid " + noun + ": " + value)
	}
}

func valueDistance(value string) (string, error) {
	const invalid = "Invalid value for `" + config.IgnoreValue + "`"
	switch f, err := strconv.ParseFloat(value, 64); {
	case err != nil || math.IsNaN(f):
		return "", Error(invalid)
	case f < 0 || f > math.MaxFloat64:
		return "", Error(invalid + ". Value must be in the range [0.000000 .. " + config.FormatDistance(math.MaxFloat64) + "]")
	default:
		return config.FormatDistance(math.Abs(f)), nil
	}
}
