package fsm

import "testing"

func TestConditionalIndexCommands(t *testing.T) {
	r := newRig(t)
	for _, step := range [][2]string{
		{"FT._DROPIFX i", "+OK"},
		{"FT._ALIASDELIFX a", "+OK"},
		{"FT._ALTERIFNX i SCHEMA ADD n TAG", "-Unknown index name"},
		{"FT._CREATEIFNX i SCHEMA t TAG", "+OK"},
		{"FT._CREATEIFNX i SCHEMA other TAG", "+OK"},
		{"FT._ALTERIFNX i SCHEMA ADD other TAG", "+OK"},
		{"FT._ALTERIFNX i SCHEMA ADD other NUMERIC", "+OK"},
		{"FT.ALTER i SCHEMA ADD other TAG", "-Duplicate field in schema - other"},
		{"FT._CREATEIFNX j SCHEMA t TAG", "+OK"},
		{"FT._ALIASADDIFNX a i", "+OK"},
		{"FT._ALIASADDIFNX a i", "+OK"},
		{"FT._ALIASADDIFNX a j", "-Alias already exists"},
		{"FT._ALIASDELIFX a", "+OK"},
		{"FT.ALIASDEL a", "-Alias does not exist"},
		{"HSET k t x", ":1"},
		{"FT._DROPINDEXIFX i", "+OK"},
		{"FT._DROPIFX j _FORCEKEEPDOCS", "+OK"},
		{"FT._LIST", "*0"},
		{"EXISTS k", ":1"},
		{"FT.CREATE i SCHEMA t TAG", "+OK"},
		{"FT._DROPIFX i", "+OK"},
		{"EXISTS k", ":0"},
	} {
		r.want(step[0], r.do(step[0]), step[1])
	}
}
