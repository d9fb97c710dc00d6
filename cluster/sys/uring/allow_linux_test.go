package uring

import "testing"

func TestAllow(t *testing.T) {
	SetMode(WorkerOnly)
	defer SetMode(RingOrWorker)
	if _, err := Open(); err == nil {
		t.Error("a ring was opened")
	}
}
