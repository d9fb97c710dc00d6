package peerusers

import (
	"slices"

	"github.com/raftkv/raftkv/server/users"
)

// The aspects in which one default user can be more open than another. Each is decided separately.
const (
	login       = iota // it needs no password
	permissions        // it is unrestricted
	aspects
)

// A report is what a node tells the other members. Its field names are part of the wire format.
type report struct {
	Node string
	// Own holds the stored rules of the node's own default user, for each aspect in which that user is restricted.
	Own    [aspects]string
	Policy policy
	older  bool // the node runs an older binary, so only Own[login] is known
}

// A policy is a node's view of what the cluster requires of the default user.
type policy struct {
	Decided bool
	// Suspect is set until the decision, if this node or another has lost a restriction in a restart.
	Suspect  bool
	Required [aspects]requirement
}

// A requirement is the default user of the member Holder. Its zero value means that the cluster is open.
type requirement struct{ Rules, Holder string }

// A member is a node of the cluster, and its report or nil.
type member struct {
	id     string
	voter  bool
	report *report
}

// inheritedPolicy returns a policy that keeps the requirements in r, whose holders are no longer members.
func inheritedPolicy(r users.Restrictions) policy {
	return policy{
		Decided:  r.Login != "" || r.Permissions != "",
		Required: [aspects]requirement{login: {Rules: r.Login}, permissions: {Rules: r.Permissions}},
	}
}

// learn merges another node's policy into p. A requirement always spreads, because update drops it again if it
// is outdated.
func (p *policy) learn(other policy) {
	for a, r := range other.Required {
		if own := p.Required[a].Rules; r.Rules != "" && (own == "" || own == users.Disabled) {
			p.Required[a] = r
		}
	}
	p.Decided = p.Decided || other.Decided
	p.Suspect = !p.Decided && (p.Suspect || other.Suspect)
}

// update applies the members' reports. final means that the missing reports will not arrive soon.
func (p *policy) update(members []member, final bool) {
	complete := !slices.ContainsFunc(members, func(m member) bool { return m.voter && m.report == nil })
	if !p.Decided && !complete && !final {
		return
	}
	for a := range aspects {
		t, r := count(members, a), &p.Required[a]
		switch {
		case t.common.Rules == "":
			// The requirement outlives the removal of its last holder, which says nothing about the operator's intent.
			if complete && slices.ContainsFunc(members, func(m member) bool { return m.id == r.Holder && m.report != nil }) {
				*r = requirement{}
			}
		case r.Rules != "" && t.common.Rules == users.Disabled:
			r.Holder = t.common.Holder // keep the password that an upgraded member has shared
		case r.Rules != "", 2*t.holders > t.voters, p.Suspect, !p.Decided && t.holders > 0 && 2*t.holders >= t.reported:
			*r = t.common
		}
	}
	if !p.Suspect || complete || p.Required != [aspects]requirement{} {
		p.Decided, p.Suspect = true, false
	}
}

// A tally counts the voters, those that have reported, and those that restrict an aspect.
type tally struct {
	voters, reported, holders int
	common                    requirement // the most common restriction; a learner's only if no voter has one
}

func count(members []member, aspect int) (t tally) {
	scores, best := make(map[string]int), 0
	for _, m := range members {
		weight := 0
		if m.voter {
			weight = 1
		}
		if t.voters += weight; m.report == nil {
			continue
		}
		t.reported += weight
		rules := m.report.Own[aspect]
		if rules == "" {
			continue
		}
		if t.holders += weight; rules != users.Disabled {
			scores[rules] += 1 + weight*len(members)
		}
		if scores[rules] > best || t.common.Rules == "" {
			best, t.common = scores[rules], requirement{rules, m.id}
		}
	}
	return t
}

func (p *policy) restrictions() users.Restrictions {
	return users.Restrictions{Login: p.Required[login].Rules, Permissions: p.Required[permissions].Rules, Unknown: p.Suspect}
}
