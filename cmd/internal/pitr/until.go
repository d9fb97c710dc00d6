package pitr

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/server/backup/archive"
)

// maxClockSkew is how far in the future a time may be. A later time is probably in the wrong zone,
// and would restore the very mistake that it is meant to precede.
const maxClockSkew = time.Minute

var (
	// absolutePattern matches an optional date, an optional time of day and an optional zone, in upper
	// case. Fields need no separators, as in the names of backups.
	absolutePattern = regexp.MustCompile(`^(TODAY|YESTERDAY|\d{4}[-/]\d\d[-/]\d\d|\d{8})?[T ]?(\d\d?:\d\d(?::\d\d(?:[.,]\d+)?)?|\d{6}(?:\.\d+)?)? ?(Z|UTC|GMT|[+-]\d\d(?::?\d\d)?)?$`)
	unitPattern     = regexp.MustCompile(`(SECOND|SEC|MINUTE|MIN|HOUR|HR|DAY)S?`)
)

// ParseTarget parses the argument of --until. A plain number is a log index. Times without a zone
// are in now's location.
func ParseTarget(text string, now time.Time) (archive.Target, error) {
	upper := strings.ToUpper(strings.Join(strings.Fields(text), " "))
	if index, err := strconv.ParseUint(upper, 10, 64); err == nil {
		if index == 0 {
			return archive.Target{}, errors.New("log indexes start at 1")
		}
		return archive.Target{Index: index}, nil
	}
	t, ok := parseTime(upper, now)
	switch {
	case !ok || t.UnixMilli() <= 0:
		return archive.Target{}, fmt.Errorf("%q is not a log index, or a time such as 2026-03-01T14:05:30Z, '2026-03-01 14:05', 14:05:30, '10m ago' or @1772373930", text)
	case t.After(now.Add(maxClockSkew)):
		return archive.Target{}, fmt.Errorf("%s is in the future, since it is %s now; check the date and the time zone", t.Format(time.RFC3339), now.Format(time.RFC3339))
	}
	return archive.Target{Time: t.UnixMilli()}, nil
}

func parseTime(text string, now time.Time) (t time.Time, ok bool) {
	if seconds, is := strings.CutPrefix(text, "@"); is {
		d, err := time.ParseDuration(seconds + "s")
		return time.Unix(0, 0).Add(d), err == nil
	}
	if ago, is := strings.CutSuffix(text, "AGO"); is {
		return parseAgo(ago, now)
	}
	if ago, is := strings.CutPrefix(text, "-"); is {
		return parseAgo(ago, now)
	}
	if m := absolutePattern.FindStringSubmatch(text); m != nil && m[1]+m[2] != "" {
		return parseAbsolute(m[1], m[2], m[3], now)
	}
	// The outputs of date and of Go's Time.String. An abbreviation is accepted only if its offset is known.
	for _, layout := range []string{time.UnixDate, time.RFC1123Z, "2006-01-02 15:04:05 -0700 MST", "2006-01-02 15:04:05 MST", "2006-01-02 15:04 MST"} {
		if t, err := time.ParseInLocation(layout, text, now.Location()); err == nil {
			name, _ := t.Zone()
			return t, strings.Contains(layout, "-0700") || t.Location() == now.Location() || name == "UTC" || name == "GMT"
		}
	}
	return t, false
}

// parseAgo parses a duration such as "1H30M", "2 DAYS" or "5 MINUTES".
func parseAgo(text string, now time.Time) (t time.Time, ok bool) {
	text = unitPattern.ReplaceAllStringFunc(strings.ReplaceAll(text, " ", ""), func(unit string) string { return unit[:1] })
	var age config.Age
	err := age.UnmarshalText([]byte(strings.ToLower(text)))
	return now.Add(-time.Duration(age)), err == nil
}

// parseAbsolute combines the parts of absolutePattern, any of which may be empty.
func parseAbsolute(date, clock, zone string, now time.Time) (t time.Time, ok bool) {
	digits := strings.NewReplacer("-", "", "/", "", ":", "", ",", ".")
	switch zone {
	case "":
	case "Z", "UTC", "GMT":
		now = now.UTC()
	default:
		z, err := time.Parse("-0700", (strings.ReplaceAll(zone, ":", "") + "00")[:5])
		if err != nil {
			return t, false
		}
		_, offset := z.Zone()
		now = now.In(time.FixedZone("", offset))
	}
	switch date {
	case "", "TODAY":
		date = now.Format("20060102")
	case "YESTERDAY":
		date = now.AddDate(0, 0, -1).Format("20060102")
	}
	if strings.Index(clock, ":") == 1 {
		clock = "0" + clock
	}
	clock = digits.Replace(clock)
	clock += "000000"[min(len(clock), 6):]
	t, err := time.ParseInLocation("20060102 150405", digits.Replace(date)+" "+clock, now.Location())
	return t, err == nil
}
