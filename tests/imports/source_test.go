//go:build integration

package imports

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/ports"
	"github.com/raftkv/raftkv/tests/support/realredis"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

func TestFailoverOfTheSourceSkipsTheImporter(t *testing.T) {
	t.Parallel()
	source, replica, n := realredis.Former.Listen(t, diskless...), realredis.Former.Listen(t, diskless...), node(t)
	old, next := client(t, source.Addr, 0), client(t, replica.Addr, 0)
	start(t, n, "redis://"+source.Addr).awaitOutput("Following") // makes the importer first in the source's replica list
	do(t, next, "REPLICAOF "+strings.Replace(source.Addr, ":", " ", 1))
	awaitReply(t, next, "INFO replication", "master_link_status:up")
	writer := old.Conn()
	defer writer.Close()
	proc.Must(t, writer.Set(ctx, "a", 1, 0).Err())
	if got, err := writer.Wait(ctx, 2, timeout).Result(); got != 2 {
		t.Fatalf("WAIT returns %d, %v", got, err)
	}
	do(t, old, "FAILOVER")
	awaitReply(t, next, "INFO replication", "role:master")
	do(t, next, "SET b 2")
	awaitSameKeys(t, n, replica.Addr) // through the former master
}

// On shutdown the source waits for its replicas, here for up to an hour.
func TestShutdownOfTheSourceIsNotDelayed(t *testing.T) {
	t.Parallel()
	source, n := realredis.Former.Listen(t, append(diskless, "--shutdown-timeout", "3600")...), node(t)
	old := client(t, source.Addr, 0)
	run := start(t, n, "redis://"+source.Addr).awaitOutput("Following")
	do(t, old, "SET a 1")
	_, _ = try(old, "SHUTDOWN NOSAVE") // exits without replying
	run.awaitOutput("Reconnecting to")
}

// A fake Redis 8.12 sends a file with a hash template, followed by its new commands.
func TestStreamFromNewerServer(t *testing.T) {
	t.Parallel()
	source, n := realredis.Former.Listen(t), node(t)
	do(t, client(t, source.Addr, 0), "HSET file f 1", "HSET stream g 2", "RPUSH a 3", "RPUSH b 1 2", "SADD s m")
	file := "REDIS0017\xf2\x00\x01\x01f\xfe\x00\x20\x04file\x00\x011\xff" + strings.Repeat("\x00", 8)
	sync := fmt.Sprintf("+FULLRESYNC id 0\r\n$%d\r\n%s", len(file), file)
	payload := rdb.Seal([]byte("\x1f\x01\x01\x01g\x012"), 17)
	clear(payload[len(payload)-8:]) // HIMPORT SET has no checksum
	for _, line := range []string{"RESTORE stream 0 " + string(payload) + " REPLACE", "RPUSH a 1 2 3", "LMOVEM a b LEFT RIGHT COUNT 2 BULK", "SADDEX s PXAT 99999999999999 MEMBERS 1 m"} {
		sync += respclient.Encode(strings.Split(line, " ")...)
	}
	ping := "*1\r\n" + bulk("PING")
	url := newProxy(t, source.Addr, func(line string) string {
		if strings.HasPrefix(line, "REPLCONF ACK") {
			return ping
		}
		return cmp.Or(map[string]string{"PSYNC ? 1": sync}[line], withoutInfo(line))
	})
	start(t, n, url).awaitOutput("does not support expiry of set members")
	awaitSameKeys(t, n, source.Addr)
}

// namedCertificate writes a self-signed certificate that is valid for one DNS name, and its key.
func namedCertificate(t *testing.T, name string) (certFile, keyFile string) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	proc.Must(t, err)
	template := &x509.Certificate{DNSNames: []string{name}, NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true}
	template.Subject.CommonName = name
	cert, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	proc.Must(t, err)
	der, err := x509.MarshalPKCS8PrivateKey(key)
	proc.Must(t, err)
	certFile, keyFile = filepath.Join(t.TempDir(), "crt"), filepath.Join(t.TempDir(), "key")
	proc.Must(t, os.WriteFile(certFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), 0o600))
	proc.Must(t, os.WriteFile(keyFile, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), 0o600))
	return certFile, keyFile
}

// The cluster lists its nodes by IP address.
func TestClusterWhoseCertificatesHaveOnlyNames(t *testing.T) {
	t.Parallel()
	seedCert, seedKey := namedCertificate(t, "localhost")
	otherCert, otherKey := namedCertificate(t, "other.test")
	var roots []byte
	for _, file := range []string{seedCert, otherCert} {
		text, err := os.ReadFile(file)
		proc.Must(t, err)
		roots = append(roots, text...)
	}
	ca := filepath.Join(t.TempDir(), "ca")
	proc.Must(t, os.WriteFile(ca, roots, 0o600))
	port := func() string { _, port, _ := net.SplitHostPort(ports.Free(t)); return port }
	startMaster := func(cert, key, slots string) (m member, secure, bus string) {
		secure, bus = port(), port()
		m.Server = realredis.Former.Listen(t, append(diskless, "--cluster-enabled", "yes", "--cluster-port", bus, "--tls-cluster", "yes",
			"--tls-port", secure, "--tls-cert-file", cert, "--tls-key-file", key, "--tls-ca-cert-file", ca, "--tls-auth-clients", "no")...)
		m.Client = client(t, m.Server.Addr, 0)
		do(t, m.Client, "CLUSTER ADDSLOTSRANGE "+slots)
		return m, secure, bus
	}
	seed, seedPort, _ := startMaster(seedCert, seedKey, "0 8000")
	other, otherPort, bus := startMaster(otherCert, otherKey, "8001 16383")
	do(t, seed.Client, "CLUSTER MEET 127.0.0.1 "+otherPort+" "+bus)
	awaitReply(t, seed.Client, "SET b 1", "OK")
	awaitReply(t, other.Client, "SET a 1", "OK")
	n, source := node(t), []string{"--source-cacert", ca, "rediss://localhost:" + seedPort}

	// The importer has not been configured to accept the name other.test yet.
	start(t, nil, append(source, "--check")...).wantExit(1, "Cannot query a master")
	start(t, n, source...).wantExit(1, "certificate")
	do(t, client(t, n.RESP, 0), "SET ours 1", "DEL ours")

	do(t, other.Client, "CONFIG SET cluster-announce-hostname other.test")
	awaitReply(t, seed.Client, "CLUSTER NODES", "other.test")
	start(t, nil, append(source, "--check")...).wantExit(0, "a cluster of 2 masters")
	start(t, n, append(source, "--cut-over")...).wantExit(0, "has all data")
	wantSameKeys(t, n, seed.Server.Addr, other.Server.Addr)
}
