package load

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"strconv"
	"strings"
	"time"
)

// RedisBenchmark is a run of redis-benchmark with a number of requests.
type RedisBenchmark struct {
	Addr string
	Test string // a value for -t: set, get, incr …
	// Command, if set, is sent instead. __rand_int__ in it stands for a number below Over.Keys.
	Command  []string
	Conns    int
	Pipeline int
	Over     Keyspace
	TLS      *TLSFiles // nil for plaintext
}

// TLSFiles are PEM files: the CA to check the server by, and the client's certificate.
type TLSFiles struct{ CA, Cert, Key string }

// Summary is redis-benchmark's result for a run. Latencies are in milliseconds.
type Summary struct {
	PerSecond, Average, P50, P95, P99, Max float64
}

// Run sends the given number of requests. redis-benchmark's clock has millisecond resolution, so a
// shorter run reports an infinite rate.
func (b RedisBenchmark) Run(ctx context.Context, requests int) (*Summary, error) {
	host, port, err := net.SplitHostPort(b.Addr)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "redis-benchmark", "-h", host, "-p", port, "--csv",
		"-c", strconv.Itoa(b.Conns), "-P", strconv.Itoa(b.Pipeline), "-n", strconv.Itoa(requests),
		"-r", strconv.Itoa(b.Over.Keys), "-d", strconv.Itoa(b.Over.Size))
	if b.TLS != nil {
		cmd.Args = append(cmd.Args, "--tls", "--cacert", b.TLS.CA, "--cert", b.TLS.Cert, "--key", b.TLS.Key)
	}
	if len(b.Command) == 0 {
		cmd.Args = append(cmd.Args, "-t", b.Test)
	}
	cmd.Args = append(cmd.Args, b.Command...) // must come last: it consumes the remaining arguments
	var complaints bytes.Buffer
	cmd.Stderr = &complaints
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("redis-benchmark: %w: %s", err, cmp.Or(lastLine(complaints.String()), lastLine(string(out))))
	}
	return parseSummary(string(out))
}

// parseSummary parses the output of redis-benchmark --csv. Older versions without latency columns
// are not supported.
func parseSummary(text string) (*Summary, error) {
	// Warnings about CONFIG may precede the table.
	at := strings.Index(text, `"test","rps"`)
	if at < 0 {
		return nil, fmt.Errorf("redis-benchmark printed no table: %s", lastLine(text))
	}
	var rows [][]string
	for line := range strings.Lines(strings.TrimSpace(text[at:])) {
		rows = append(rows, strings.Split(strings.Trim(line, "\"\r\n"), `","`))
	}
	if len(rows) != 2 {
		return nil, fmt.Errorf("redis-benchmark printed %d rows, not 2", len(rows))
	}
	if len(rows[1]) < len(rows[0]) {
		return nil, errors.New("redis-benchmark's row lacks columns")
	}
	rows[1] = rows[1][len(rows[1])-len(rows[0]):] // the first column is the command, whose quotes are not escaped
	s := &Summary{}
	into := map[string]*float64{
		"rps": &s.PerSecond, "avg_latency_ms": &s.Average, "p50_latency_ms": &s.P50, "p95_latency_ms": &s.P95,
		"p99_latency_ms": &s.P99, "max_latency_ms": &s.Max,
	}
	for i, name := range rows[0] {
		if field, known := into[name]; known {
			var err error
			if *field, err = strconv.ParseFloat(rows[1][i], 64); err != nil {
				return nil, fmt.Errorf("redis-benchmark's %s: %w", name, err)
			}
			delete(into, name)
		}
	}
	if len(into) > 0 || s.PerSecond <= 0 {
		return nil, errors.New("redis-benchmark's table lacks columns: " + strings.Join(rows[0], " "))
	}
	return s, nil
}

func lastLine(text string) string {
	text = strings.TrimSpace(text)
	return text[strings.LastIndexByte(text, '\n')+1:]
}
