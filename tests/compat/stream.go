package compat

import (
	"slices"
	"strings"

	"github.com/raftkv/raftkv/resp"
)

// maxSkew is the permitted difference between the two sides' timestamps, in milliseconds.
const maxSkew = 5000

// sameStream compares consumer group replies, allowing small differences in the fields listed in
// timeNames and in the third element of a pending entry.
func sameStream(x *exchange, a, b resp.Value) bool {
	if x.player.ref != redis8 {
		forgetCounters(a)
		forgetCounters(b)
	}
	return sameTimes(a, b, strings.ToUpper(string(x.args[0])) == "XPENDING")
}

// forgetCounters clears the groups' read counts and lags. Redis 8 has corrected them, so only that
// reference can check them.
func forgetCounters(v resp.Value) {
	for i := range v.Elems {
		if name := v.Elems[i].Text(); (name == "entries-read" || name == "lag") && i+1 < len(v.Elems) {
			v.Elems[i+1] = resp.Value{Kind: resp.KindInt}
		}
		forgetCounters(v.Elems[i])
	}
}

func sameTimes(a, b resp.Value, pending bool) bool {
	b = withoutUnused(a, b)
	a, ok := withoutActive(a, b)
	if !ok {
		return false
	}
	if a.Kind != b.Kind || len(a.Elems) != len(b.Elems) || a.Int != b.Int || a.Text() != b.Text() {
		return false
	}
	for i := range a.Elems {
		p, q := a.Elems[i], b.Elems[i]
		if i > 0 && a.Elems[i-1].Text() == "radix-tree-nodes" && p.Kind == resp.KindInt && q.Kind == resp.KindInt {
			continue
		}
		if i > 0 && a.Elems[i-1].Text() == "pids-tracked" && p.Int <= q.Int { // Redis counts the producer of a failed XADD
			continue
		}
		isTime := pending && i == 2 && len(a.Elems) == 4 || i > 0 && timeNames[a.Elems[i-1].Text()] ||
			!pending && i > 0 && p.Kind == resp.KindInt && p.Int > 1_600_000_000_000
		if isTime && p.Kind == resp.KindInt && q.Kind == resp.KindInt {
			if i > 0 && seenLater(a.Elems[i-1].Text(), p.Int, q.Int) {
				continue
			}
			if max(p.Int-q.Int, q.Int-p.Int) > maxSkew {
				return false
			}
			continue
		}
		if !sameTimes(p, q, pending) {
			return false
		}
	}
	return true
}

// unusedFields maps the XINFO fields that Redis 8 added to their values in a stream that does not use
// the feature.
var unusedFields = map[string]int64{
	"idmp-duration": 100, "idmp-maxsize": 100, "pids-tracked": 0, "iids-tracked": 0, "iids-added": 0, "iids-duplicates": 0, "nacked-count": 0,
}

// withoutUnused removes the unused fields from Redis's reply b, if our reply a lacks them.
func withoutUnused(a, b resp.Value) resp.Value {
	for i := len(b.Elems) - 2; i >= 0; i -= 2 {
		name := b.Elems[i].Text()
		if unused, ok := unusedFields[name]; ok && (b.Elems[i+1].Int == unused || name == "pids-tracked") {
			if _, shown := a.Lookup(name); !shown {
				b.Elems = slices.Concat(b.Elems[:i], b.Elems[i+2:])
			}
		}
	}
	return b
}

// sameClaims compares replies of XREADGROUP. With CLAIM, each entry ends with its idle time and its
// delivery count, like a pending entry.
func sameClaims(x *exchange, a, b resp.Value) bool {
	return has(x.args, "CLAIM") && sameClaimed(a, b)
}

// claimsAfterHistory reports whether an XREADGROUP with CLAIM reads new entries after a history.
func claimsAfterHistory(x *exchange) bool {
	_, _, keys := attempt(x.args)
	ids := x.args[len(x.args)-len(keys):]
	history := slices.IndexFunc(ids, func(id []byte) bool { return string(id) != ">" })
	return has(x.args, "CLAIM") && history >= 0 && has(ids[history:], ">")
}

func sameClaimed(a, b resp.Value) bool {
	if len(a.Elems) == 4 && len(b.Elems) == 4 && a.Elems[2].Kind == resp.KindInt && within(maxSkew)(nil, a.Elems[2], b.Elems[2]) {
		a.Elems = slices.Concat(a.Elems[:2], b.Elems[2:3], a.Elems[3:])
	}
	return a.Kind == b.Kind && a.Int == b.Int && a.Text() == b.Text() && slices.EqualFunc(a.Elems, b.Elems, sameClaimed)
}

var timeNames = map[string]bool{"idle": true, "seen-time": true, "inactive": true, "active-time": true}

// seenLater reports whether our consumer was seen more recently. In 7.0, an empty read does not
// update the seen time.
func seenLater(name string, ours, theirs int64) bool {
	return name == "idle" && ours <= theirs || name == "seen-time" && ours >= theirs
}

// withoutActive removes the consumer field that 7.2 added from our reply a, if 7.0's reply b lacks
// it. The field must follow the seen time, and be -1 or no later than that time.
func withoutActive(a, b resp.Value) (resp.Value, bool) {
	if len(a.Elems) != len(b.Elems)+2 {
		return a, true
	}
	for i := 1; i+2 < len(a.Elems); i++ {
		added, seen, active := a.Elems[i+1].Text(), a.Elems[i].Int, a.Elems[i+2].Int
		switch {
		case a.Elems[i-1].Text() == "idle" && added == "inactive" && (active == -1 || active >= seen),
			a.Elems[i-1].Text() == "seen-time" && added == "active-time" && active <= seen:
			a.Elems = slices.Concat(a.Elems[:i+1], a.Elems[i+3:])
			return a, true
		}
	}
	return a, false
}

// attempt parses a command that creates a consumer even on an empty read, as in 7.2.
func attempt(args [][]byte) (group, consumer []byte, keys [][]byte) {
	switch name := strings.ToUpper(string(args[0])); {
	case (name == "XCLAIM" || name == "XAUTOCLAIM") && len(args) > 3:
		return args[2], args[3], args[1:2]
	case name == "XREADGROUP":
		for i := 1; i < len(args); i++ {
			switch word := strings.ToUpper(string(args[i])); {
			case word == "GROUP" && i+2 < len(args):
				group, consumer = args[i+1], args[i+2]
				i += 2
			case word == "BLOCK" || word == "COUNT" || word == "CLAIM":
				i++
			case word == "STREAMS":
				rest := args[i+1:]
				return group, consumer, rest[:len(rest)/2]
			}
		}
	}
	return nil, nil, nil
}

// isAttempt reports whether a command may create a consumer on our side but not in 7.0.
func isAttempt(args [][]byte) bool {
	_, _, keys := attempt(args)
	return len(keys) > 0
}

// makeConsumers creates in Redis the consumer that a command created on our side.
func (p *player) makeConsumers(x *exchange) error {
	group, consumer, keys := attempt(x.args)
	if len(x.theirs) == 0 || x.theirs[0] == '-' || p.session.multi {
		return nil
	}
	for _, key := range keys {
		if _, err := p.conn.Do([][]byte{[]byte("XGROUP"), []byte("CREATECONSUMER"), key, group, consumer}); err != nil {
			return err
		}
	}
	return nil
}

// gotNothing reports whether a group read returned nothing for one of its keys, in which case 7.0
// did not create the consumer.
func gotNothing(x exchange) bool {
	_, _, keys := attempt(x.args)
	v, err := resp.Parse(x.theirs)
	if len(keys) == 0 || err != nil || v.Err() != nil {
		return false
	}
	if strings.EqualFold(string(x.args[0]), "XAUTOCLAIM") && len(v.Elems) > 1 {
		v = v.Elems[1]
	}
	got := len(v.Elems)
	if v.Kind == resp.KindMap { // maps each key to its entries
		got /= 2
	}
	return got < len(keys)
}
