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
	if text == "NOW" {
		return now, true
	}
	if m := absolutePattern.FindStringSubmatch(text); m != nil && m[1]+m[2] != "" {
		return parseAbsolute(m[1], m[2], m[3], now)
	}
	for _, layout := range []string{time.RFC1123Z, "2006-01-02 15:04:05 -0700 MST"} {
		if t, err := time.Parse(layout, text); err == nil {
			return t, true
		}
	}
	return parseWords(text, now)
}

// zoneHours holds the offsets of common zones. It omits ambiguous names, such as CST, IST and BST.
var zoneHours = map[string]int{
	"UTC": 0, "GMT": 0, "WET": 0, "WEST": 1, "CET": 1, "CEST": 2, "EET": 2, "EEST": 3, "MSK": 3, "SGT": 8, "HKT": 8, "JST": 9, "KST": 9,
	"AEST": 10, "AEDT": 11, "NZST": 12, "NZDT": 13, "EST": -5, "EDT": -4, "MST": -7, "MDT": -6, "PST": -8, "PDT": -7,
}

// parseWords parses a time with a named zone, weekday or month, or with AM or PM, as date, journalctl and
// Redis's log print it. Without a year, it chooses the nearest date that is not over a month ahead.
func parseWords(text string, now time.Time) (t time.Time, ok bool) {
	var words []string
	for word := range strings.FieldsSeq(strings.ReplaceAll(text, ", ", " ")) {
		if zone := zoneNamed(word, now); zone != nil {
			now = now.In(zone)
		} else if _, err := time.Parse("Mon", word); err != nil {
			words = append(words, word)
		}
	}
	for _, form := range []string{"%s", "2006-01-02 %s", "Jan 2 %s", "Jan 2 %s 2006", "Jan 2 2006 %s", "2 Jan %s", "2 Jan 2006 %s"} {
		for _, clock := range []string{"15:04:05", "15:04", "3:04:05 PM", "3:04 PM", "3:04:05PM", "3:04PM"} {
			t, err := time.Parse(fmt.Sprintf(form, clock), strings.Join(words, " "))
			if err != nil {
				continue
			}
			year, month, day := t.Date()
			if form == "%s" {
				year, month, day = now.Date()
			} else if year == 0 {
				if year = now.Year(); month > now.Month()+1 {
					year--
				}
			}
			t = time.Date(year, month, day, t.Hour(), t.Minute(), t.Second(), t.Nanosecond(), now.Location())
			return t, t.Day() == day
		}
	}
	return t, false
}

// zoneNamed returns the zone with the given abbreviation, or nil. The names of now's location come first.
func zoneNamed(name string, now time.Time) *time.Location {
	for months := 0; months < 12; months += 3 {
		if own, offset := now.AddDate(0, -months, 0).Zone(); strings.EqualFold(own, name) {
			return time.FixedZone(name, offset)
		}
	}
	if hours, known := zoneHours[name]; known {
		return time.FixedZone(name, hours*3600)
	}
	return nil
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
