package schema

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestSynonymUpdatesKeepTheSizeExact(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	d, err := create(t, "i SKIPINITIALSCAN SCHEMA t TEXT").SkipUntil(7)
	for i := 0; i < 400 && err == nil; i++ {
		args := []string{"FT.SYNUPDATE", "i", []string{"", "big", "big", fmt.Sprint("g", i%50)}[random.IntN(4)]}
		if i < 100 {
			args = append(args, "SKIPINITIALSCAN")
		}
		for range random.IntN(4) + 1 {
			args = append(args, []string{"skipinitialscan", "", "i\u0307x", fmt.Sprint("t", i), fmt.Sprintf("%0200d", i)}[random.IntN(5)])
		}
		old, before := d, encode(d.storedCommands())
		if d, err = d.UpdateSynonyms(Args(args)); err != nil {
			break
		}
		after := encode(d.storedCommands())
		if d.Size() != len(after) || d.NumSynonyms() != len(d.Synonyms()) || d.Equal(old) != slices.Equal(before, after) {
			t.Fatalf("after %q: size %d of %d, %d terms of %d, equal %v", args, d.Size(), len(after), d.NumSynonyms(), len(d.Synonyms()), d.Equal(old))
		}
		if !slices.Equal(encode(old.storedCommands()), before) {
			t.Fatalf("%q changed the previous definition", args)
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	checkReload(t, d)
}

// Log entries and other groups name a definition by its revision, so every release must compute the same.
func TestRevisionIsStable(t *testing.T) {
	d := create(t, "i SCHEMA t TEXT")
	for _, terms := range []string{"g2 Car auto", "g1 x skipinitialscan car", "g3 x skipinitialscan"} {
		d, _ = d.UpdateSynonyms(split("FT.SYNUPDATE i " + terms))
	}
	if got, want := fmt.Sprint(d.Revision(), d.Size()), "15635183682462623030 167"; got != want {
		t.Errorf("got revision and size %s, want %s", got, want)
	}
}
