package search

import "testing"

func TestSkipInitialScan(t *testing.T) {
	r := newRig(t)
	for _, step := range []struct {
		line             string
		documents, withB int64
	}{
		{"FT.CREATE idx SKIPINITIALSCAN SCHEMA a TAG", 0, -1},
		{"HSET new a x b x", 1, -1},
		{"HSET rewritten other 1", 2, -1},
		{"FT.ALTER idx SKIPINITIALSCAN SCHEMA ADD b TAG", 2, 0},
		{"EXPIRE new 1000", 2, 1},
		{"FT.SYNUPDATE idx g SKIPINITIALSCAN p q", 2, 1},
		{"FT.ALTER idx SCHEMA ADD c TAG", 3, 3},
	} {
		if step.documents == 0 {
			r.line("HSET old a x b x")
			r.line("HSET rewritten a x b x")
		}
		r.line(step.line)
		for _, when := range []string{"at once", "after a rebuild"} {
			if got := r.count("idx", "@a:{x}"); got != step.documents {
				t.Errorf("%s, %s: found %d documents, want %d", step.line, when, got, step.documents)
			}
			if step.withB >= 0 && r.count("idx", "@b:{x}") != step.withB {
				t.Errorf("%s, %s: %d documents have the new field, want %d", step.line, when, r.count("idx", "@b:{x}"), step.withB)
			}
			r.restore(r.snapshot())
		}
	}
}
