package clusterwide

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/glob"
	"github.com/raftkv/raftkv/server/internal/pubsub"
)

type channelsRequest struct {
	Kind     pubsub.Kind
	Filtered bool
	Pattern  string
}

var channelsTopic = topic[channelsRequest, []string]{"pubsub.channels", func(s *Service, r channelsRequest) []string {
	return slices.DeleteFunc(s.sh.PubSub.Active(r.Kind), func(name string) bool { return r.Filtered && !glob.Match(r.Pattern, name) })
}}

// Channels returns the sorted names of kind k that have subscribers and match pattern. A nil
// pattern matches all names.
func (v View) Channels(k pubsub.Kind, pattern []byte) ([]string, error) {
	g := channelsTopic.gather(v, channelsRequest{k, pattern != nil, string(pattern)})
	names := slices.Concat(g.answers...)
	slices.Sort(names)
	return slices.Compact(names), g.err
}

// Patterns returns the number of distinct patterns that have subscribers.
func (v View) Patterns() (int, error) {
	if !v.all || len(v.sh.Machine.Members()) == 1 {
		return v.sh.PubSub.Size(pubsub.Pattern), nil
	}
	names, err := v.Channels(pubsub.Pattern, nil) // only the names tell which patterns several nodes have
	return len(names), err
}

type subscribersRequest struct {
	Kind  pubsub.Kind
	Names [][]byte
}

var subscribersTopic = topic[subscribersRequest, []int]{"pubsub.subscribers", func(s *Service, r subscribersRequest) []int {
	counts := make([]int, len(r.Names))
	for i, name := range r.Names {
		counts[i] = s.sh.PubSub.Subscribers(r.Kind, name)
	}
	return counts
}}

// Subscribers returns the number of subscribers of each name.
func (v View) Subscribers(k pubsub.Kind, names [][]byte) ([]int, error) {
	g := subscribersTopic.gather(v, subscribersRequest{k, names})
	sums := make([]int, len(names))
	for _, counts := range g.answers {
		for i := range min(len(sums), len(counts)) {
			sums[i] += counts[i]
		}
	}
	return sums, g.err
}
