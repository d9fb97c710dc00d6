package settings

import (
	"fmt"
	"strings"
	"time"

	"github.com/raftkv/raftkv/resp/decimal"
)

// OutputLimit bounds the output buffered for a slow client. The client is disconnected on reaching
// Hard bytes, or after staying at Soft bytes or more for longer than Seconds. A zero size means no
// limit.
type OutputLimit struct{ Hard, Soft, Seconds int64 }

// OutputLimits is client-output-buffer-limit. Normal applies to replies, PubSub to messages, and
// Replica to changes not yet read by a Redis replica or feed reader.
type OutputLimits struct{ Normal, Replica, PubSub OutputLimit }

// defaultOutputLimits is Redis's default.
const defaultOutputLimits = "normal 0 0 0 replica 256mb 64mb 60 pubsub 32mb 8mb 60"

// DefaultOutputLimits returns the default of client-output-buffer-limit.
func DefaultOutputLimits() OutputLimits {
	limits, _ := ParseOutputLimits(defaultOutputLimits, OutputLimits{}) // the text is valid
	return limits
}

// outputLimits keeps a value as it is, because the classes that it omits must stay unchanged.
var outputLimits = Type{Kind: Words, parse: func(value string) (string, error) {
	_, err := ParseOutputLimits(value, OutputLimits{})
	return value, err
}}

// See redis/src/config.c:updateClientOutputBufferLimit.
const (
	errLimitWords  Error = "Wrong number of arguments in buffer limit configuration."
	errLimitClass  Error = "Invalid client class specified in buffer limit configuration."
	errLimitNumber Error = "Error in hard, soft or soft_seconds setting in buffer limit configuration."
)

// ParseOutputLimits parses a list such as "normal 0 0 0 pubsub 32mb 8mb 60". Client classes that
// the list omits keep their previous limits.
func ParseOutputLimits(text string, before OutputLimits) (OutputLimits, error) {
	words := strings.Fields(text)
	if len(words)%4 != 0 {
		return before, errLimitWords
	}
	after := before
	for ; len(words) > 0; words = words[4:] {
		var class *OutputLimit
		switch strings.ToLower(words[0]) {
		case "normal":
			class = &after.Normal
		case "slave", "replica":
			class = &after.Replica
		case "pubsub":
			class = &after.PubSub
		default:
			return before, errLimitClass
		}
		hard, ok := parseBytes(words[1])
		soft, ok2 := parseBytes(words[2])
		seconds, ok3 := decimal.ParseInt([]byte(words[3]))
		if !ok || !ok2 || !ok3 || seconds < 0 {
			return before, errLimitNumber
		}
		*class = OutputLimit{hard, soft, seconds}
	}
	return after, nil
}

// String formats the limits for CONFIG GET.
func (l *OutputLimits) String() string {
	return fmt.Sprintf("normal %d %d %d slave %d %d %d pubsub %d %d %d",
		l.Normal.Hard, l.Normal.Soft, l.Normal.Seconds, l.Replica.Hard, l.Replica.Soft, l.Replica.Seconds,
		l.PubSub.Hard, l.PubSub.Soft, l.PubSub.Seconds)
}

// Reached reports whether n bytes reach the hard limit.
func (l *OutputLimit) Reached(n int) bool { return l.Hard > 0 && int64(n) >= l.Hard }

// SoftTimeout returns how long n bytes may stay buffered. limited is false if n is below the soft
// limit or there is none.
func (l *OutputLimit) SoftTimeout(n int) (d time.Duration, limited bool) {
	if l.Soft == 0 || int64(n) < l.Soft {
		return 0, false
	}
	const maxSeconds = 1 << 31 // avoids overflowing a Duration
	return time.Duration(min(l.Seconds, maxSeconds)) * time.Second, true
}

// StreamTimeout returns how long a replica, a feed reader or a download may stall. Unlike other clients, they keep old
// data in memory while they are connected.
func (s *Settings) StreamTimeout() time.Duration {
	return max(time.Duration(s.ReplTimeout.Load())*time.Second, time.Minute)
}
