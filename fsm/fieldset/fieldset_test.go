package fieldset

import (
	"bytes"
	"errors"
	"slices"
	"strconv"
	"testing"
)

func TestResolvedFieldsRoundTrip(t *testing.T) {
	var table Table
	want := [][]byte{[]byte("name"), {}, []byte("1:a,"), bytes.Repeat([]byte{0}, 1000)}
	if err := table.define([]byte("u"), want); err != nil {
		t.Fatal(err)
	}
	args := [][]byte{[]byte("u")}
	encoded := table.Resolve(args, 0)[0]
	var got [][]byte
	for range Count(encoded) {
		var field []byte
		field, encoded, _ = Cut(encoded)
		got = append(got, field)
	}
	if !slices.EqualFunc(got, want, bytes.Equal) || string(args[0]) != "u" {
		t.Errorf("got %q from %q, want %q", got, args, want)
	}
}

func TestInvalidEncodingHasNoFields(t *testing.T) {
	for _, encoded := range []string{"", "u", "1", "1:", "1:a", ":,", "1:ab,", "2:a,", "-1:,", "1:a,x", "99999999999999999999999:a,"} {
		if got := Count([]byte(encoded)); got != 0 {
			t.Errorf("%q: got %d fields, want 0", encoded, got)
		}
	}
}

func TestLimits(t *testing.T) {
	for _, tt := range []struct {
		fieldSize, fit int
		want           error
	}{
		{1, MaxFieldsets, errTableFull},
		{MaxSize - 1000, MaxTableBytes / MaxSize, errTableFull},
		{MaxSize, 0, errTooLarge},
	} {
		var table Table
		fields := [][]byte{make([]byte, tt.fieldSize)}
		var err error
		for i := 0; err == nil; i++ {
			err = table.define([]byte(strconv.Itoa(i)), fields)
		}
		if !errors.Is(err, tt.want) || table.Len() != tt.fit {
			t.Errorf("fields of %d bytes: got %v after %d, want %v after %d", tt.fieldSize, err, table.Len(), tt.want, tt.fit)
		}
		if err := table.define([]byte("0"), fields); tt.fit > 0 && err != nil {
			t.Errorf("a full table refuses a replacement: %v", err)
		}
		for i := range tt.fit {
			table.remove([]byte(strconv.Itoa(i)))
		}
		if table.Bytes() != 0 {
			t.Errorf("an empty table has %d bytes", table.Bytes())
		}
	}
}
