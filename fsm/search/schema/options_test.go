package schema

import (
	"bytes"
	"slices"
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
)

func TestNewOptionsNeedTheirVersion(t *testing.T) {
	for options, refusal := range map[string]string{
		"LANGUAGE Chinese SCHEMA t TEXT":            "LANGUAGE chinese",
		"SCHEMA t TEXT PHONETIC dm:fr SORTABLE":     "PHONETIC",
		"SCHEMA g GEOSHAPE FLAT INDEXMISSING":       "GEOSHAPE",
		"SCHEMA g GEOSHAPE SPHERICAL flat GEOSHAPE": "GEOSHAPE",
	} {
		args := bytes.Fields([]byte("FT.CREATE i " + options))
		if _, err := ParseCreateAt(feature.SearchOptions-1, args); err != Unsupported(refusal) {
			t.Errorf("%s before its version: got %v", options, err)
		}
		d, err := ParseCreateAt(feature.SearchOptions, args)
		if err != nil {
			t.Fatalf("%s: %v", options, err)
		}
		if loaded, err := ParseCreate(Args(d.Commands()[0])); err != nil || !slices.Equal(loaded.Fields, d.Fields) || loaded.Language != d.Language {
			t.Errorf("%s is stored as %q: %v", options, d.Commands(), err)
		}
		if _, err := d.AlterAt(feature.SearchOptions-1, bytes.Fields([]byte("FT.ALTER i SCHEMA ADD h GEOSHAPE"))); err != Unsupported("GEOSHAPE") {
			t.Errorf("FT.ALTER before its version: got %v", err)
		}
	}
}

func TestNewLanguagesNeedTheirVersion(t *testing.T) {
	for language, refusal := range map[string]string{
		"indonesian": "ERR LANGUAGE indonesian is not supported", "malay": "Invalid language", "tagalog": "Invalid language",
	} {
		args := split("FT.CREATE i LANGUAGE " + language + " SCHEMA t TEXT")
		if _, err := ParseCreateAt(feature.Search810-1, args); err == nil || err.Error() != refusal {
			t.Errorf("%s before its version: got %v", language, err)
		}
		checkReload(t, create(t, "i LANGUAGE "+language+" SCHEMA t TEXT"))
	}
}
