package uring

import "testing"

func TestAllow(t *testing.T) {
	SetEnabled(false)
	defer SetEnabled(true)
	if _, err := Open(); err == nil {
		t.Error("a ring was opened")
	}
}
