package expr

import (
	"fmt"
	"math"
	"strings"
)

// The time functions use UTC and the Gregorian calendar. Replicated code may not import package time.

const (
	daySeconds    = 86400
	maxSeconds    = 1e15 // about 30 million years
	maxTimeLayout = 1024
)

var (
	monthNames = []string{"January", "February", "March", "April", "May", "June", "July", "August", "September", "October", "November", "December"}
	dayNames   = []string{"Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"}

	// shorthands expands the directives of strftime that stand for others.
	shorthands = strings.NewReplacer(
		"%%", "%%", "%F", "%Y-%m-%d", "%T", "%H:%M:%S", "%X", "%H:%M:%S", "%D", "%m/%d/%y", "%x", "%m/%d/%y", "%R", "%H:%M",
		"%r", "%I:%M:%S %p", "%c", "%a %b %e %H:%M:%S %Y", "%h", "%b", "%n", "\n", "%t", "\t",
	)
)

// moment is a time in calendar fields. month, day and yearDay count from 1, and weekday from Sunday.
type moment struct{ unix, year, month, day, hour, minute, second, weekday, yearDay int64 }

func floorDiv(a, b int64) int64 { return (a - (a%b+b)%b) / b }

func daysSinceEpoch(year, month, day int64) int64 {
	if month <= 2 { // start the year in March, so that the leap day comes last
		year, month = year-1, month+12
	}
	const epoch = 719469
	return 365*year + floorDiv(year, 4) - floorDiv(year, 100) + floorDiv(year, 400) + (153*(month-3)+2)/5 + day - epoch
}

func momentOf(v Value) (t moment, ok bool) {
	f, ok := v.Float()
	if !ok || math.IsNaN(f) || math.Abs(f) > maxSeconds {
		return t, false
	}
	t.unix = int64(f)
	days := floorDiv(t.unix, daySeconds)
	const daysPer400Years = 146097
	t.year, t.month = 1971+floorDiv(days*400, daysPer400Years), 12
	for daysSinceEpoch(t.year, 1, 1) > days {
		t.year--
	}
	for daysSinceEpoch(t.year, t.month, 1) > days {
		t.month--
	}
	seconds := t.unix - days*daySeconds
	t.hour, t.minute, t.second = seconds/3600, seconds/60%60, seconds%60
	t.day, t.yearDay = days-daysSinceEpoch(t.year, t.month, 0), days-daysSinceEpoch(t.year, 1, 0)
	t.weekday = (days%7 + 11) % 7
	return t, true
}

// calendar returns a function that derives a number from a timestamp, or Null if the timestamp is negative.
func calendar(part func(moment) int64) func(*Evaluator, []Value) (Value, error) {
	return total(func(args []Value) Value {
		if t, ok := momentOf(args[0]); ok && t.unix >= 0 {
			return NumberValue(float64(part(t)))
		}
		return NullValue()
	})
}

// formatTime is like C's strftime.
func formatTime(args []Value) Value {
	layout := "%FT%TZ"
	if len(args) > 1 {
		layout = args[1].Text
	}
	t, ok := momentOf(args[0])
	if !ok || layout == "" || len(layout) > maxTimeLayout {
		return NullValue()
	}
	var b strings.Builder
	for layout = shorthands.Replace(layout); layout != ""; layout = layout[1:] {
		if layout[0] == '%' && len(layout) > 1 {
			layout = layout[1:]
			b.WriteString(t.directive(layout[:1]))
		} else {
			b.WriteByte(layout[0])
		}
	}
	return StringValue(b.String())
}

// directive returns the text for the letter that follows a percent sign.
func (t moment) directive(letter string) string {
	sinceMonday := (t.weekday + 6) % 7
	thursday, _ := momentOf(NumberValue(float64(t.unix + (3-sinceMonday)*daySeconds))) // determines the ISO week
	const twoDigits = "CymdHIMSUWVg"
	if i := strings.Index(twoDigits, letter); i >= 0 {
		return fmt.Sprintf("%02d", [...]int64{
			t.year / 100, t.year % 100, t.month, t.day, t.hour, (t.hour+11)%12 + 1, t.minute, t.second,
			(t.yearDay + 6 - t.weekday) / 7, (t.yearDay + 6 - sinceMonday) / 7, (thursday.yearDay + 6) / 7, thursday.year % 100,
		}[i])
	}
	if i := strings.Index("YGsuw", letter); i >= 0 {
		return fmt.Sprint([...]int64{t.year, thursday.year, t.unix, sinceMonday + 1, t.weekday}[i])
	}
	if i := strings.Index("ekl", letter); i >= 0 {
		return fmt.Sprintf("%2d", [...]int64{t.day, t.hour, (t.hour+11)%12 + 1}[i])
	}
	if i := strings.Index("AaBbpjzZ%", letter); i >= 0 {
		day, month := dayNames[t.weekday], monthNames[t.month-1]
		return [...]string{day, day[:3], month, month[:3], [...]string{"AM", "PM"}[t.hour/12], fmt.Sprintf("%03d", t.yearDay), "+0000", "GMT", "%"}[i]
	}
	return "%" + letter
}

// parseTime is like C's strptime followed by timegm, which ignores the zone. It returns Null if the text does not
// match, or the layout has an unknown directive.
func parseTime(args []Value) Value {
	p, layout := timeParser{rest: args[0].Text, moment: moment{year: 1900, month: 1}}, args[1].Text
	if len(layout) > maxTimeLayout {
		return NullValue()
	}
	for layout = shorthands.Replace(layout); layout != "" && !p.failed; layout = layout[1:] {
		switch c := layout[0]; {
		case c == '%' && len(layout) > 1:
			layout = layout[1:]
			p.directive(layout[0])
		case c <= ' ':
			p.rest = strings.TrimLeft(p.rest, " \t\r\n")
		default:
			p.name([]string{layout[:1]})
		}
	}
	if p.failed {
		return NullValue()
	}
	if p.twelveHours && p.afternoon {
		p.hour += 12
	}
	return NumberValue(float64(daysSinceEpoch(p.year, p.month, p.day)*daySeconds + p.hour*3600 + p.minute*60 + p.second))
}

type timeParser struct {
	moment
	rest                           string
	twelveHours, afternoon, failed bool
}

func (p *timeParser) directive(letter byte) {
	switch letter {
	case 'Y':
		p.year = p.number(0, 9999)
	case 'y':
		p.year = 1969 + (p.number(0, 99)+31)%100
	case 'm':
		p.month = p.number(1, 12)
	case 'b', 'B':
		p.month = p.name(monthNames) + 1
	case 'd', 'e':
		p.day = p.number(1, 31)
	case 'j':
		p.month, p.day = 1, p.number(1, 366)
	case 'a', 'A':
		p.name(dayNames)
	case 'H', 'k':
		p.hour, p.twelveHours = p.number(0, 23), false
	case 'I', 'l':
		p.hour, p.twelveHours = p.number(1, 12)%12, true
	case 'p':
		p.afternoon = p.name([]string{"AM", "PM"}) == 1
	case 'M':
		p.minute = p.number(0, 59)
	case 'S':
		p.second = p.number(0, 61)
	case 's':
		p.moment, _ = momentOf(NumberValue(float64(p.number(0, maxSeconds))))
	case 'z', 'Z':
		p.rest = strings.TrimLeft(p.rest, "+-:0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ")
	case '%':
		p.name([]string{"%"})
	default:
		p.failed = true
	}
}

// number consumes at most as many digits as hi has.
func (p *timeParser) number(lo, hi int64) (n int64) {
	p.rest = strings.TrimLeft(p.rest, " ")
	before := len(p.rest)
	for limit := hi; limit > 0 && p.rest != "" && isDigit(p.rest[0]); limit /= 10 {
		n, p.rest = 10*n+int64(p.rest[0]-'0'), p.rest[1:]
	}
	p.failed = len(p.rest) == before || n < lo || n > hi
	return n
}

// name consumes one of the names or its first three letters, and returns its index.
func (p *timeParser) name(names []string) int64 {
	for i, name := range names {
		for _, n := range []int{len(name), min(len(name), 3)} {
			if len(p.rest) >= n && strings.EqualFold(p.rest[:n], name[:n]) {
				p.rest = p.rest[n:]
				return int64(i)
			}
		}
	}
	p.failed = true
	return 0
}
