package pipeline

import "testing"

func TestMayContainError(t *testing.T) {
	for reply, want := range map[string]bool{
		"":                          false,
		"+OK\r\n":                   false,
		":-1\r\n$-1\r\n":            false,
		"-ERR no\r\n":               true,
		"+OK\r\n-ERR no\r\n":        true,
		":-1\r\n+OK\r\n-ERR no\r\n": true,
	} {
		if got := mayContainError([]byte(reply)); got != want {
			t.Errorf("mayContainError(%q) = %v, want %v", reply, got, want)
		}
	}
}
