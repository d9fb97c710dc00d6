//go:build linux

package names

import (
	"encoding/binary"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// The types of records: RFC 1035 and RFC 2782.
const (
	typeA   = 1
	typeSRV = 33
)

// zone is a DNS server whose records the test changes.
type zone struct {
	mu      sync.Mutex
	records map[string][]string // guarded by mu; by name: IPv4 addresses, or HOST:PORT for SRV
	asked   map[string]int      // guarded by mu; by name
}

// serveZone answers at an IP address of the test's own network.
func serveZone(t *testing.T, ip string) *zone {
	t.Helper()
	conn, err := net.ListenPacket("udp", ip+":53")
	proc.Must(t, err)
	z := &zone{records: map[string][]string{}, asked: map[string]int{}}
	var serving sync.WaitGroup
	serving.Go(func() {
		for buf := make([]byte, 1500); ; {
			n, from, err := conn.ReadFrom(buf)
			if err != nil {
				return
			}
			_, _ = conn.WriteTo(z.answer(buf[:n]), from)
		}
	})
	t.Cleanup(func() { conn.Close(); serving.Wait() })
	return z
}

func (z *zone) set(name string, records ...string) {
	z.mu.Lock()
	defer z.mu.Unlock()
	z.records[name] = records
}

// await waits for the given number of additional lookups of name.
func (z *zone) await(t *testing.T, name string, more int) {
	t.Helper()
	count := func() int {
		z.mu.Lock()
		defer z.mu.Unlock()
		return z.asked[name]
	}
	want := count() + more
	proc.Eventually(t, proc.Timeout, "lookups of "+name, func() error {
		if count() < want {
			return errNotYet
		}
		return nil
	})
}

// answer answers a query with one question.
func (z *zone) answer(query []byte) []byte {
	const header, noSuchName = 12, 3
	var labels []string
	at := header
	for ; query[at] != 0; at += 1 + int(query[at]) {
		labels = append(labels, string(query[at+1:at+1+int(query[at])]))
	}
	name, kind := strings.Join(labels, "."), binary.BigEndian.Uint16(query[at+1:])
	reply := slices.Clone(query[:at+5])
	copy(reply[2:], []byte{0x85, 0x80, 0, 1, 0, 0, 0, 0, 0, 0}) // authoritative answer, so far with only the question
	z.mu.Lock()
	defer z.mu.Unlock()
	if len(z.records[name]) == 0 {
		reply[3] |= noSuchName
	}
	if kind != typeA && kind != typeSRV {
		return reply
	}
	z.asked[name]++
	for _, record := range z.records[name] {
		data := recordData(record)
		reply = append(reply, 0xc0, header, 0, byte(kind), 0, 1, 0, 0, 0, 30, 0, byte(len(data))) // the question's name, class IN, 30 s
		reply = append(reply, data...)
		reply[7]++
	}
	return reply
}

func recordData(record string) []byte {
	if ip, err := netip.ParseAddr(record); err == nil {
		return ip.AsSlice()
	}
	host, port, _ := strings.Cut(record, ":")
	data := binary.BigEndian.AppendUint16(make([]byte, 4), netip.MustParseAddrPort("0.0.0.0:"+port).Port()) // after priority and weight
	for label := range strings.SplitSeq(host, ".") {
		data = append(append(data, byte(len(label))), label...)
	}
	return append(data, 0)
}
