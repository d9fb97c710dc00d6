package rawconn

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"syscall"
	"testing"
	"time"
)

func pair(t *testing.T) (a, b *Conn) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	dialled, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	accepted, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = dialled.Close(), accepted.Close() })
	return Wrap(dialled).(*Conn), Wrap(accepted).(*Conn)
}

// Data larger than the socket buffers arrives intact, through Write or WriteAll, followed by EOF.
func TestLargeTransfer(t *testing.T) {
	want := make([]byte, 24<<20)
	_, _ = rand.NewChaCha8([32]byte{1}).Read(want)
	a, b := pair(t)
	sent := make(chan error, 1)
	go func() {
		rest := want[len(want)/2:]
		_, err := a.Write(want[:len(want)/2])
		bufs, random := net.Buffers{nil}, rand.New(rand.NewPCG(1, 2))
		for len(rest) > 0 {
			n := min(len(rest), random.IntN(1<<random.IntN(21)))
			bufs, rest = append(bufs, rest[:n]), rest[n:]
		}
		bufs = append(bufs, nil)
		sent <- errors.Join(err, WriteAll(a, &bufs), a.CloseWrite())
	}()
	got, err := io.ReadAll(b)
	if err = errors.Join(err, <-sent); err != nil || !bytes.Equal(got, want) {
		t.Errorf("%d of %d bytes, equal: %v, %v", len(got), len(want), bytes.Equal(got, want), err)
	}
}

// Errors have the same form as in package net.
func TestErrors(t *testing.T) {
	a, b := pair(t)
	want := func(err, cause error, op string) {
		t.Helper()
		var failed *net.OpError
		if !errors.Is(err, cause) || !errors.As(err, &failed) || failed.Op != op || failed.Timeout() != (cause == os.ErrDeadlineExceeded) {
			t.Errorf("got %v, want %v from %s", err, cause, op)
		}
	}
	much := make([]byte, 64<<20)
	_ = a.SetDeadline(time.Now().Add(20 * time.Millisecond))
	_, err := a.Read(much)
	want(err, os.ErrDeadlineExceeded, "read")
	_ = a.SetDeadline(time.Now().Add(20 * time.Millisecond))
	n, err := a.Write(much)
	if want(err, os.ErrDeadlineExceeded, "write"); n == len(much) {
		t.Error("failed write reported a full count")
	}

	_, _ = a.SetDeadline(time.Time{}), b.SetLinger(0)
	b.Close()
	_, err = a.Read(much)
	want(err, syscall.ECONNRESET, "read")
	_, err = a.Write(much)
	want(err, syscall.EPIPE, "write")
	want(WriteAll(a, &net.Buffers{much}), syscall.EPIPE, "writev")

	waiting, _ := pair(t)
	go waiting.Close()
	_, err = waiting.Read(much)
	want(err, net.ErrClosed, "read")
}

func TestPeekDoesNotConsume(t *testing.T) {
	a, b := pair(t)
	got := make([]byte, 2)
	peek := func(fd uintptr) bool {
		_, err := Peek(fd, got[:1])
		return err != syscall.EAGAIN
	}
	_ = b.raw.Control(func(fd uintptr) {
		if peek(fd) {
			t.Error("Peek found data before the write")
		}
	})
	_, _ = a.Write([]byte("x"))
	_ = b.raw.Read(peek)
	if _, err := b.Read(got[1:]); err != nil || string(got) != "xx" {
		t.Errorf("got %q, %v", got, err)
	}
}
