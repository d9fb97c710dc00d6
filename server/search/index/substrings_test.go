package index

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// An index with WITHSUFFIXTRIE finds what a scan finds, with a fraction of the work.
func TestSuffixTrie(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	plain, fast := newIndex(t, "SCHEMA t TEXT tag TAG"), newIndex(t, "SCHEMA t TEXT WITHSUFFIXTRIE tag TAG WITHSUFFIXTRIE")
	letters := []rune("bcdfghjklmnpqrstvwxzéñ")
	word := func(n int) (s string) {
		for range n {
			s += string(letters[r.IntN(len(letters))])
		}
		return s
	}
	for i := range 3000 {
		key, value := fmt.Sprint(i%2000), word(1+r.IntN(8))
		if i%1000 == 999 {
			value = strings.Repeat("o", maxSplitLength) + "ongoing"
		}
		put(t, plain, key, hash(value, value))
		put(t, fast, key, hash(value, value))
	}
	sources, found, scanWork, work := []string{"*going", "@tag:{*ongo*}", "w'*g?ing'", `w'*\ongoing'`}, 0, 0, 0
	for range 20 {
		for _, format := range []string{"*%s", "*%s*", "w'?*%s?'", "@tag:{*%s}", "@tag:{*%s*}", "@tag:{w'*%s'}"} {
			sources = append(sources, fmt.Sprintf(format, word(2+r.IntN(2))))
		}
	}
	for _, source := range sources {
		want, n := find(t, plain, source)
		got, m := find(t, fast, source)
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", source, got, want)
		}
		found, scanWork, work = found+len(want), scanWork+n, work+m
	}
	if found < len(sources) || work > scanWork/10 {
		t.Errorf("%d results took %d steps, and %d by scanning", found, work, scanWork)
	}
	if fast.Bytes() <= plain.Bytes() {
		t.Errorf("got %d bytes, want more than the %d without the option", fast.Bytes(), plain.Bytes())
	}
	for key := range fast.Keys() {
		fast.Delete(key)
	}
	if left := len(fast.words.substrings.sets); left != 0 || fast.vocabulary.bytes != 0 {
		t.Errorf("an emptied index has %d trigrams and %d bytes", left, fast.vocabulary.bytes)
	}
}
