package forward

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/resp"
)

// The fields that must agree. Most others describe the process, its memory or the time. Valkey 9.1
// shows multi=0 once a client has used a transaction.
var (
	clientFields = strings.Fields("name db sub psub ssub watch cmd user resp lib-name lib-ver")
	infoFields   = strings.Fields(`connected_clients blocked_clients tracking_clients pubsub_clients watching_clients
		total_blocking_keys pubsub_channels pubsub_patterns pubsubshard_channels total_connections_received
		acl_access_denied_auth acl_access_denied_cmd acl_access_denied_key acl_access_denied_channel acl_access_denied_tls_cert
		errorstat_NOPERM errorstat_WRONGPASS cmdstat_hset cmdstat_zadd cmdstat_subscribe cmdstat_eval cmdstat_exec
		cmdstat_blpop cmdstat_client|setname db0 db1 role`)
	denialFields = strings.Fields("reason context object username")
	userFields   = strings.Fields("passwords commands keys channels")
)

// normalize returns the part of the reply to a command that must be the same on both sides.
func (r *round) normalize(side int, line string, v resp.Value) string {
	is := func(prefixes ...string) bool {
		return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(line, prefix) })
	}
	switch {
	case v.Err() != nil || v.Kind == resp.KindSimple:
		return format(v)
	case is("CLIENT LIST", "CLIENT INFO"):
		return string(v.Kind) + r.clientList(side, v.Text())
	case is("CLIENT ID", "CLIENT GETREDIR"):
		return r.nameOf(side, v.Int)
	case is("CLIENT TRACKINGINFO"):
		redirect, _ := v.Lookup("redirect")
		return r.nameOf(side, redirect.Int) + fields(v, "flags", "prefixes")
	case is("INFO"):
		return string(v.Kind) + info(v.Text())
	case is("ACL GETUSER") && !v.IsNull():
		return fields(v, userFields...)
	case is("ACL LOG"):
		return denials(v)
	case is("PUBSUB CHANNELS", "PUBSUB SHARDCHANNELS", "KEYS"):
		return sorted(v)
	}
	return format(v)
}

// permitted reports whether different replies are acceptable. PUBLISH in a script must give the
// same result on all replicas, so RaftKV promises only that it is not 0 while there is a receiver.
func permitted(line string, replies [2]string) bool {
	return strings.HasPrefix(line, scriptPublish) && replies[ours] == ":1" && replies[theirs][0] == ':'
}

// messages returns the inbox of one of c's connections. Messages keep their order only within a
// subscription, because Redis does not order patterns. MONITOR lines keep theirs within a step.
func (r *round) messages(c *client, side int) (all []string) {
	inbox := slices.Clone(c.conns[side].inbox)
	subscription := func(v resp.Value) string {
		if len(v.Elems) < 3 {
			return ""
		}
		return v.Elems[0].Text() + v.Elems[1].Text()
	}
	slices.SortStableFunc(inbox, func(a, b resp.Value) int { return strings.Compare(subscription(a), subscription(b)) })
	for _, v := range inbox {
		switch {
		case isMonitorLine(v):
			source, command, _ := strings.Cut(v.Text(), "] ")
			all = append(all, strings.Fields(source)[1]+"] "+command) // without the time and the address
		case v.Elems[0].Text() == "tracking-redir-broken":
			all = append(all, "broken "+r.nameOf(side, v.Elems[1].Int))
		default:
			all = append(all, format(v))
		}
	}
	return all
}

func (r *round) nameOf(side int, id int64) string {
	for _, c := range r.clients {
		if c.conns[side] != nil && c.conns[side].id == id {
			return c.name
		}
	}
	return strconv.FormatInt(id, 10)
}

func (r *round) clientList(side int, text string) string {
	var lines []string
	for line := range strings.Lines(text) {
		var kept []string
		for _, field := range strings.Fields(line) {
			switch name, value, _ := strings.Cut(field, "="); {
			case name == "id" || name == "redir":
				id, _ := strconv.ParseInt(value, 10, 64)
				kept = append(kept, name+"="+r.nameOf(side, id))
			case name == "flags": // Redis is on a Unix socket
				kept = append(kept, strings.NewReplacer("U", "", "N", "").Replace(field))
			case slices.Contains(clientFields, name):
				kept = append(kept, field)
			}
		}
		if !strings.Contains(line, " sub=0 psub=0 ssub=0 ") { // settle pings subscribers, but only in Redis
			kept = slices.DeleteFunc(kept, func(field string) bool { return strings.HasPrefix(field, "cmd=") })
		}
		lines = append(lines, strings.Join(kept, " "))
	}
	slices.Sort(lines) // Redis rotates its list of clients
	return strings.Join(lines, "; ")
}

// info keeps the first value of a field with several, such as calls or keys.
func info(text string) string {
	var kept []string
	for _, line := range strings.Fields(text) {
		line, _, _ = strings.Cut(line, ",")
		if name, _, _ := strings.Cut(line, ":"); slices.Contains(infoFields, name) {
			kept = append(kept, line)
		}
	}
	slices.Sort(kept)
	return strings.Join(kept, " ")
}

// denials sums the counts of equal entries of ACL LOG, because Redis merges an entry only with the
// ten newest.
func denials(log resp.Value) string {
	counts := make(map[string]int64)
	for _, e := range log.Elems {
		n, _ := e.Lookup("count")
		counts[fields(e, denialFields...)] += n.Int
	}
	return fmt.Sprint(counts)
}

func fields(v resp.Value, names ...string) (text string) {
	for _, name := range names {
		field, _ := v.Lookup(name)
		text += " " + name + "=" + format(field)
	}
	return text
}

func sorted(v resp.Value) string {
	var all []string
	for _, e := range v.Elems {
		all = append(all, format(e))
	}
	slices.Sort(all)
	return fmt.Sprintf("%c%v", v.Kind, all)
}

// format returns the wire form of v on one line. It sorts sets.
func format(v resp.Value) string {
	if v.Kind == resp.KindSet {
		return sorted(v)
	}
	return strings.ReplaceAll(strings.TrimSuffix(string(v.Append(nil)), "\r\n"), "\r\n", " ")
}
