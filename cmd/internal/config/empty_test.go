package config

import (
	"errors"
	"io"
	"strings"
	"testing"
)

func TestSubcommandsRefuseEmptyArguments(t *testing.T) {
	errOf := func(_ any, _ bool, err error) error { return err }
	for want, err := range map[string]error{
		"--node-id: the value is empty": errOf(ParseCerts([]string{"--dir", "d", "--node-id", "", "--client", "app"}, io.Discard)),
		"--node-id: the value":          errOf(ParseRestore([]string{"f", "--node-id", "", "--node", "kv:6379"}, io.Discard)),
		"--compare: the value is empty": errOf(ParseRecover([]string{"--data-dir", "d", "--compare", ","}, nil, io.Discard)),
		"the source is empty":           errOf(ParseImport([]string{"", "--abort"}, io.Discard)),
	} {
		if !errors.Is(err, ErrUsage) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
