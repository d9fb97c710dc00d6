package acl

import "slices"

// MergeLogs combines the logs of several nodes, newest first. Similar denials are grouped as if one
// node had seen them all. The entries' IDs are no longer unique.
func MergeLogs(logs [][]Entry) (merged []Entry) {
	type kind struct {
		reason, context, object, user string
	}
	all := slices.Concat(logs...)
	slices.SortStableFunc(all, func(a, b Entry) int { return b.At.Compare(a.At) })
	oldest := make(map[kind]int) // index in merged of the oldest group of each kind
	for _, e := range all {
		k := kind{e.ReasonText(), e.Context, e.Object, e.User}
		i, ok := oldest[k]
		if !ok || merged[i].Created.Sub(e.At) > groupWindow {
			oldest[k], merged = len(merged), append(merged, e)
			continue
		}
		if merged[i].Count += e.Count; e.Created.Before(merged[i].Created) {
			merged[i].Created = e.Created
		}
	}
	return merged
}
