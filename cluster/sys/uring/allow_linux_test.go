package uring

import "testing"

func TestAllow(t *testing.T) {
	Allow(false)
	defer Allow(true)
	if _, err := Open(); err == nil {
		t.Error("a ring was opened")
	}
}
