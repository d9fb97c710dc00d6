package ports

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
)

func TestRow(t *testing.T) {
	seen := map[int]bool{}
	for range 50 {
		first := Row(t, 9)
		for port := first; port < first+9; port++ {
			if seen[port] {
				t.Fatalf("port %d was given away twice", port)
			}
			seen[port] = true
		}
	}
}

func TestTakenPortIsNotFree(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	if port := ln.Addr().(*net.TCPAddr).Port; claim(port, 1) == nil {
		t.Errorf("port %d reported free despite a listener", port)
	}
}

// go test runs packages concurrently in separate processes. If allocation only checked for
// listeners, two processes with 500 ports each would share about ten.
func TestProcessesGetDifferentPorts(t *testing.T) {
	const asChild = "PORTS_TEST_CHILD"
	var ours []string
	for range 500 {
		ours = append(ours, Free(t))
	}
	if os.Getenv(asChild) != "" {
		fmt.Println(strings.Join(ours, "\n"))
		return
	}
	child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), asChild+"=1")
	theirs, err := child.CombinedOutput()
	if err != nil || strings.Count(string(theirs), "127.0.0.1:") != len(ours) {
		t.Fatalf("the other process: %v\n%s", err, theirs)
	}
	for _, addr := range ours {
		if strings.Contains(string(theirs), addr+"\n") {
			t.Errorf("both processes got %s", addr)
		}
	}
}

// A forked child holds its parent's sockets until it calls exec, so a probe socket can outlive its
// Close.
func TestPortIsFreeWhileProcessesStart(t *testing.T) {
	var starting sync.WaitGroup
	defer starting.Wait()
	done := make(chan struct{})
	defer close(done)
	for range 4 {
		starting.Go(func() {
			for {
				select {
				case <-done:
					return
				default:
				}
				if err := exec.Command(os.Args[0], "-test.list=^$").Run(); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	for range 1000 {
		ln, err := net.Listen("tcp", Free(t))
		if err != nil {
			t.Fatal(err)
		}
		ln.Close()
	}
}
