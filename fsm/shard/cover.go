package shard

import (
	"slices"

	"github.com/raftkv/raftkv/resp"
)

// CoverOnce reports whether the ranges together hold every slot exactly once. It sorts them.
func CoverOnce(ranges []Range) bool {
	slices.SortFunc(ranges, func(a, b Range) int { return a.First - b.First })
	next := 0
	for _, r := range ranges {
		if r.First != next {
			return false
		}
		next = r.Last + 1
	}
	return next == resp.Slots
}
