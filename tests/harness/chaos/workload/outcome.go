//go:build linux

package workload

import (
	"errors"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/harness/chaos/check"
)

// refusals are the prefixes of error replies that guarantee a command was not applied.
var refusals = []string{
	"MOVED ", "CLUSTERDOWN ", "TRYAGAIN ", "LOADING ", "EXECABORT ",
	"MISCONF No space is left",
	"ERR The command was given up before it ended", // only for reads
}

// unknown is the prefix of the error reply for a command that may have been applied.
const unknown = "UNKNOWN "

// outcome classifies a command's error. written is true if any byte of the command was sent.
func outcome(err error, written bool) check.Outcome {
	var reply redis.Error
	switch {
	case errors.As(err, &reply) && hasPrefix(reply.Error(), refusals):
		return check.Failed
	case errors.As(err, &reply), written:
		return check.Unknown
	}
	return check.Failed
}

// outcome is like the function outcome, but also counts an expected OOM as a refusal.
func (p Place) outcome(err error, written bool) check.Outcome {
	if p.ExpectsOOM(err) {
		return check.Failed
	}
	return outcome(err, written)
}

// ExpectsOOM reports whether err is an OOM reply from a cluster that is meant to run out of memory.
func (p Place) ExpectsOOM(err error) bool {
	var reply redis.Error
	return p.LowMemory && errors.As(err, &reply) && strings.HasPrefix(reply.Error(), "OOM ")
}

// unexpected reports whether an error is a reply that no fault explains.
func unexpected(err error) bool {
	var reply redis.Error
	return errors.As(err, &reply) && !errors.Is(err, redis.Nil) &&
		!hasPrefix(reply.Error(), refusals) && !strings.HasPrefix(reply.Error(), unknown)
}

func hasPrefix(text string, prefixes []string) bool {
	for _, p := range prefixes {
		if strings.HasPrefix(text, p) {
			return true
		}
	}
	return false
}

// movedTo returns the address in a MOVED reply.
func movedTo(err error) (addr string, ok bool) {
	if err == nil {
		return "", false
	}
	fields := strings.Fields(err.Error())
	if len(fields) != 3 || fields[0] != "MOVED" {
		return "", false
	}
	return fields[2], true
}
