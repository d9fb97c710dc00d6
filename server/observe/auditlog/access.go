package auditlog

import (
	"errors"
	"strings"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/settings"
)

// This file records what only the client's node sees.

// Login records a successful login. method is "auth", "hello", "certificate", "http" or "console".
func (l *Log) Login(method, user, address string) {
	if l != nil {
		l.add(logins, Record{Event: "login", User: user, Address: address, Fields: []Field{{"method", method}}})
	}
}

// FailedLogin records a failed login. user must be empty if it could be a mistyped password.
func (l *Log) FailedLogin(method, user, address, reason string) {
	if l != nil {
		l.add(failedLogins, Record{Event: "login", Outcome: Failed, User: user, Address: address, Fields: []Field{{"method", method}, {"reason", reason}}})
	}
}

// A Denial is a refusal of Object, which is a command, key or channel. Context is as in ACL LOG, or "http".
type Denial struct{ User, Address, Reason, Object, Context string }

// Denied records a denial.
func (l *Log) Denied(d Denial) {
	if l != nil {
		fields := []Field{{"reason", d.Reason}, {"object", d.Object}, {"context", d.Context}}
		l.add(denials, Record{Event: "denied", Outcome: Failed, User: d.User, Address: d.Address, Fields: fields})
	}
}

// DropDenials counts denials that the caller had no capacity for.
func (l *Log) DropDenials(n int64) {
	if l != nil && n > 0 {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.dropLocked(denials, n)
	}
}

// Request records that a client has sent an administrative command, and its result. The error's text is left out, because
// it may quote an argument.
func (l *Log) Request(user, address, command string, err error) {
	r := Record{Event: "request", User: user, Address: address, Fields: []Field{{"command", command}}}
	if reply, _ := errors.AsType[resp.Error](err); errors.Is(err, api.ErrUnknownOutcome) || strings.HasPrefix(string(reply), "UNKNOWN ") {
		r.Outcome = Unknown
	} else if err != nil {
		r.Outcome = Failed
	}
	l.add(requests, r)
}

// Started records that a client is about to receive a copy of the data, which may take long or never end. It has no rate
// limit, so that other requests cannot displace it. Request records the end.
func (l *Log) Started(user, address, command string) {
	l.Change(Record{Event: "request", Outcome: Started, User: user, Address: address, Fields: []Field{{"command", command}}})
}

// NodeSetting records a change to a setting of this node.
func (l *Log) NodeSetting(user, address, name, value string) {
	r := Record{Event: "setting", User: user, Address: address, Fields: []Field{{"scope", "node"}, {"name", name}}}
	if d := settings.Find(name); d != nil && !d.Secret {
		r.Fields = append(r.Fields, Field{"value", value})
	}
	l.Change(r)
}

// ConfiguredUsers records the users that the node's configuration puts into effect, because editing it changes them without
// a log entry. Their first replicated change is compared with these definitions. It must be called before Applied.
func (l *Log) ConfiguredUsers(list []system.User) {
	if l == nil {
		return
	}
	l.configured = make(map[string]string, len(list))
	for _, u := range list {
		l.configured[u.Name] = u.Rules
		rules, passwords := splitRules(u.Rules)
		l.Change(Record{Event: "configured-user", Fields: []Field{{"name", userName(u)}, {"rules", rules}, {"passwords", len(passwords)}}})
	}
}

// Change records a change that only this node knows about. It has no rate limit.
func (l *Log) Change(r Record) { l.add(changes, r) }
