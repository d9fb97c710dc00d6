package pubsub

import (
	"slices"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/interest"
	"github.com/raftkv/raftkv/fsm/glob"
)

// Drop finds the clients with a subscription for which gap reports true, removes all their subscriptions, and returns
// their IDs. The caller must disconnect them. If allGroups is set, Drop considers only the clients with AllGroups.
func (t *Table) Drop(gap api.Gap, allGroups bool) (ids []int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	dropped := make(map[*Client]bool)
	for k := range numKinds {
		for name, tp := range t.topics[k] {
			if onlyForEvents(k, name) || !gap(k, name) {
				continue
			}
			for _, c := range tp.clients {
				if !c.OnlyEvents && (!allGroups || c.AllGroups.Load()) {
					dropped[c] = true
				}
			}
		}
	}
	for c := range dropped {
		t.leaveLocked(c)
		ids = append(ids, c.id)
	}
	return ids
}

// DropRelayed is like Drop with allGroups set, for a gap in one channel or pattern. It does not scan the other
// subscriptions.
func (t *Table) DropRelayed(k Kind, name []byte) (ids []int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if k >= numKinds || t.topics[k][string(name)] == nil {
		return nil
	}
	for _, c := range slices.Clone(t.topics[k][string(name)].clients) {
		if !c.OnlyEvents && c.AllGroups.Load() {
			t.leaveLocked(c)
			ids = append(ids, c.id)
		}
	}
	return ids
}

// AppendMatches appends the channel and the patterns whose subscribers get a message on channel.
func (t *Table) AppendMatches(topics []interest.Topic, channel []byte) []interest.Topic {
	t.mu.Lock()
	defer t.mu.Unlock()
	if tp := t.topics[Channel][string(channel)]; tp != nil {
		topics = append(topics, interest.Topic{Kind: Channel, Name: tp.name})
	}
	for _, tp := range t.patterns {
		if glob.Match(tp.name, channel) {
			topics = append(topics, interest.Topic{Kind: Pattern, Name: tp.name})
		}
	}
	return topics
}
