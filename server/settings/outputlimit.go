package settings

import (
	"fmt"
	"strings"
	"time"

	"github.com/raftkv/raftkv/resp/decimal"
)

// OutputLimit bounds how many bytes may wait for a client that does not read fast enough. The
// client is closed at Hard bytes at once, and if Soft bytes or more have waited for longer
// than Seconds; 0 is no limit.
type OutputLimit struct{ Hard, Soft, Seconds int64 }

// OutputLimits are client-output-buffer-limit. Normal is for replies, PubSub for messages.
// Replica is for the changes that a Redis which follows this node, or a reader of the feed, has
// not taken yet.
type OutputLimits struct{ Normal, Replica, PubSub OutputLimit }

// DefaultOutputLimits are Redis's.
var DefaultOutputLimits = OutputLimits{
	Replica: OutputLimit{256 << 20, 64 << 20, 60},
	PubSub:  OutputLimit{32 << 20, 8 << 20, 60},
}

// Error is a text of Redis's about a setting.
type Error string

func (e Error) Error() string { return string(e) }

// Source: redis/src/config.c:updateClientOutputBufferLimit.
const (
	errLimitWords  Error = "Wrong number of arguments in buffer limit configuration."
	errLimitClass  Error = "Invalid client class specified in buffer limit configuration."
	errLimitNumber Error = "Error in hard, soft or soft_seconds setting in buffer limit configuration."
)

// ParseOutputLimits reads classes with their limits, "normal 0 0 0 pubsub 32mb 8mb
// 60"; what it does not name stays as in before.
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
		soft, also := parseBytes(words[2])
		seconds, too := decimal.ParseInt([]byte(words[3]))
		if !ok || !also || !too || seconds < 0 {
			return before, errLimitNumber
		}
		*class = OutputLimit{hard, soft, seconds}
	}
	return after, nil
}

// String is the form of CONFIG GET.
func (l *OutputLimits) String() string {
	return fmt.Sprintf("normal %d %d %d slave %d %d %d pubsub %d %d %d",
		l.Normal.Hard, l.Normal.Soft, l.Normal.Seconds, l.Replica.Hard, l.Replica.Soft, l.Replica.Seconds,
		l.PubSub.Hard, l.PubSub.Soft, l.PubSub.Seconds)
}

// Reached says whether that many bytes reach the hard limit.
func (l *OutputLimit) Reached(n int) bool { return l.Hard > 0 && int64(n) >= l.Hard }

// Patience is how long n bytes may wait; limited is false if there is no limit.
func (l *OutputLimit) Patience(n int) (d time.Duration, limited bool) {
	if l.Soft == 0 || int64(n) < l.Soft {
		return 0, false
	}
	const most = 1 << 31 // seconds: more would overflow
	return time.Duration(min(l.Seconds, most)) * time.Second, true
}
