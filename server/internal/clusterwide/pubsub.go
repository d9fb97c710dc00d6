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

type patternsRequest struct {
	Names bool // include patternSet.Names
}

// patternSet describes one node's patterns.
type patternSet struct {
	Count  int
	Digest pubsub.Digest
	Names  []string
}

var patternsTopic = topic[patternsRequest, patternSet]{"pubsub.patterns", func(s *Service, r patternsRequest) (set patternSet) {
	set.Count, set.Digest, set.Names = s.sh.PubSub.Patterns(r.Names)
	return set
}}

// patternCount is the number of distinct patterns in the sets with some digests.
type patternCount struct {
	digests  []pubsub.Digest
	distinct int
}

// Patterns returns the number of distinct patterns that have subscribers. Only the names tell which patterns several
// nodes have, so it fetches them, unless at most one node has any or nothing has changed since the last call.
func (v View) Patterns() (int, error) {
	if !v.all || len(v.sh.Machine.Members()) == 1 {
		return v.sh.PubSub.Size(pubsub.Pattern), nil
	}
	g := patternsTopic.gather(v, patternsRequest{})
	digests, total := summarizePatterns(g.answers)
	switch last := v.patterns.Load(); {
	case g.older:
		names, err := v.Channels(pubsub.Pattern, nil)
		return len(names), err
	case len(digests) <= 1 || g.err != nil:
		return total, g.err
	case last != nil && slices.Equal(last.digests, digests):
		return last.distinct, nil
	}
	g = patternsTopic.gather(v, patternsRequest{Names: true})
	distinct := make(map[string]struct{}, total/len(digests))
	for _, set := range g.answers {
		for _, name := range set.Names {
			distinct[name] = struct{}{}
		}
	}
	digests, _ = summarizePatterns(g.answers)
	v.patterns.Store(&patternCount{digests, len(distinct)})
	return len(distinct), g.err
}

// summarizePatterns returns the sorted digests and the total size of the sets that are not empty.
func summarizePatterns(sets []patternSet) (digests []pubsub.Digest, total int) {
	for _, set := range sets {
		if set.Count > 0 {
			digests, total = append(digests, set.Digest), total+set.Count
		}
	}
	slices.SortFunc(digests, func(a, b pubsub.Digest) int { return slices.Compare(a[:], b[:]) })
	return digests, total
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
