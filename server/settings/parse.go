package settings

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/resp/decimal"
)

// A parser validates a setting's value and returns it as CONFIG GET reports it. Syntax and errors
// follow Redis.
type parser func(value string) (canonical string, err error)

// YesNo parses a boolean setting.
func YesNo(value string) (yes bool, err error) {
	yes = strings.EqualFold(value, "yes")
	if !yes && !strings.EqualFold(value, "no") {
		return false, fmt.Errorf("argument must be 'yes' or 'no'")
	}
	return yes, nil
}

func yesNo(value string) (string, error) {
	_, err := YesNo(value)
	return strings.ToLower(value), err
}

// OneOf returns the element of words that equals value, ignoring case.
func OneOf(value string, words []string) (string, error) {
	i := slices.IndexFunc(words, func(w string) bool { return strings.EqualFold(w, value) })
	if i < 0 {
		return "", fmt.Errorf("argument(s) must be one of the following: %s", strings.Join(words, ", "))
	}
	return words[i], nil
}

func oneOf(words ...string) parser {
	return func(value string) (string, error) { return OneOf(value, words) }
}

func text(value string) (string, error) { return value, nil }

func number(lo, hi int64) parser {
	return func(value string) (string, error) {
		n, err := Number(value, lo, hi)
		return strconv.FormatInt(n, 10), err
	}
}

func size(lo int64) parser {
	return func(value string) (string, error) {
		n, err := Size(value, lo, math.MaxInt64)
		return strconv.FormatInt(n, 10), err
	}
}

// sizeOrPercent parses a byte count or a percentage.
func sizeOrPercent(value string) (string, error) {
	if share, ok := strings.CutSuffix(value, "%"); ok && share != "" {
		if n, ok := decimal.ParseInt([]byte(share)); ok && n > 100 {
			return "", fmt.Errorf("percentage argument must be less or equal to 100")
		} else if ok && n >= 0 {
			return value, nil
		}
	}
	canonical, err := size(0)(value)
	if err != nil {
		err = fmt.Errorf("argument must be a memory or percent value")
	}
	return canonical, err
}

// integer parses a number as C's strtoll does: a plus sign and leading zeros are allowed, and the
// empty string is 0.
func integer(word string) (int64, bool) {
	if word == "" {
		return 0, true
	}
	n, err := strconv.ParseInt(word, 10, 64)
	return n, err == nil
}

// savePoints parses pairs of seconds and changes. See redis/src/config.c:setConfigSaveOption.
func savePoints(value string) (string, error) {
	if value == "" {
		return "", nil
	}
	words := strings.Split(value, " ")
	for i, word := range words {
		n, ok := integer(word)
		if !ok || len(words)%2 != 0 || n < int64(1-i%2) {
			return "", Error("Invalid save parameters")
		}
		words[i] = strconv.FormatInt(n, 10)
	}
	return strings.Join(words, " "), nil
}

// Percentiles parses a list of numbers from 0 to 100 and returns it in canonical form.
func Percentiles(value string) (string, error) {
	if value == "" {
		return "", nil
	}
	words := strings.Split(value, " ")
	for i, word := range words {
		p, err := strconv.ParseFloat(word, 64)
		switch {
		case err != nil:
			return "", Error("Invalid latency-tracking-info-percentiles parameters")
		case !(p >= 0 && p <= 100):
			return "", Error("latency-tracking-info-percentiles parameters should sit between [0.0,100.0]")
		}
		words[i] = strings.TrimRight(strings.TrimRight(strconv.FormatFloat(p, 'f', 6, 64), "0"), ".")
		if words[i] == "" {
			words[i] = "0"
		}
	}
	return strings.Join(words, " "), nil
}

// oomScores parses oom-score-adj-values.
func oomScores(value string) (string, error) {
	words := strings.Split(value, " ")
	if len(words) != 3 {
		return "", Error("wrong number of arguments")
	}
	for i, word := range words {
		n, ok := integer(word)
		if !ok || n < -2000 || n > 2000 {
			return "", Error("Invalid oom-score-adj-values, elements must be between -2000 and 2000.")
		}
		words[i] = strconv.FormatInt(n, 10)
	}
	return strings.Join(words, " "), nil
}

// shutdownWords are the flags of shutdown-on-sigint and shutdown-on-sigterm.
var shutdownWords = []string{"default", "save", "nosave", "now", "force"}

func shutdownFlags(value string) (string, error) {
	given := map[string]bool{}
	for _, word := range strings.Split(value, " ") {
		known, err := OneOf(word, shutdownWords)
		if err != nil {
			return "", err
		}
		given[known] = true
	}
	if given["save"] && given["nosave"] {
		return "", Error("shutdown options SAVE and NOSAVE can't be used simultaneously")
	}
	canonical := slices.DeleteFunc(slices.Clone(shutdownWords[1:]), func(word string) bool { return !given[word] })
	if len(canonical) == 0 {
		return "default", nil
	}
	return strings.Join(canonical, " "), nil
}
