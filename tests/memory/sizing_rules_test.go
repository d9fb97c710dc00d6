//go:build integration

package memory

import (
	"math"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/repo"
)

// A sizingGuide is the text of "Plan memory and disk" in tiering.md, on one line. Its methods apply the rules with the
// numbers that the text has.
type sizingGuide struct {
	t    *testing.T
	text string
}

func readSizingGuide(t *testing.T) sizingGuide {
	t.Helper()
	root, err := repo.Root()
	proc.Must(t, err)
	page, err := os.ReadFile(filepath.Join(root, "cmd", "docs", "tiering.md"))
	proc.Must(t, err)
	_, section, _ := strings.Cut(string(page), "\n## Plan memory and disk\n")
	section, _, _ = strings.Cut(section, "\n## ")
	return sizingGuide{t, strings.Join(strings.Fields(section), " ")}
}

// numbers finds a phrase, and returns the number that the text has for each N in it. An ellipsis matches the rest of a
// table's cell.
func (g sizingGuide) numbers(phrase string) (numbers []float64) {
	g.t.Helper()
	pattern := regexp.MustCompile(`\bN\b`).ReplaceAllLiteralString(regexp.QuoteMeta(phrase), `(\d+(?:[,.]\d+)*)`)
	match := regexp.MustCompile(strings.ReplaceAll(pattern, "…", `[^|]*`)).FindStringSubmatch(g.text)
	if match == nil {
		g.t.Fatalf("the manual does not say %q", phrase)
	}
	for _, text := range match[1:] {
		number, err := strconv.ParseFloat(strings.ReplaceAll(text, ",", ""), 64)
		proc.Must(g.t, err)
		numbers = append(numbers, number)
	}
	return numbers
}

// tolerance returns the relative error that the manual allows for its figures.
func (g sizingGuide) tolerance() float64 { return g.numbers("accurate to within N%")[0] / 100 }

// resident returns the resident data of one key, given its MEMORY USAGE.
func (g sizingGuide) resident(s keyShape, size float64) (bytes float64) {
	name := float64(s.name)
	switch s.class {
	case smallCold, largeCold:
		n := g.numbers("| key whose value can go cold | N + N × `name` |")
		if bytes = n[0] + n[1]*name; s.class == largeCold {
			bytes += g.numbers("| large value that can go cold, in addition | N |")[0]
		}
	case neverCold:
		bytes = g.numbers("| key whose value cannot go cold… | N + `size` |")[0] + size
	case paged:
		n := g.numbers("| long list, stream or time series | at most N + N × `size` |")
		bytes = n[0] + n[1]*size
	}
	if s.ttl != "" {
		bytes += g.numbers("| key with a TTL… | N + `name` |")[0] + name
	}
	return bytes
}

func (g sizingGuide) memoryLimit(resident, workingSet float64) float64 {
	n := g.numbers("a memory limit of N times the resident data and the working set, plus N MiB")
	return n[0]*(resident+workingSet) + n[1]*mib
}

// maxResident returns the resident data at which writes get OOM, while the cache is empty.
func (g sizingGuide) maxResident(limit float64) float64 {
	n := g.numbers("Writes get `OOM` when the resident data reaches about N% of the memory limit, less N MiB and the cache")
	return n[0]/100*limit - n[1]*mib
}

func (g sizingGuide) disk(data float64) float64 {
	n := g.numbers("a local SSD of N times the size of all keys, plus N MiB")
	return n[0]*data + n[1]*mib
}

// A sizingExample is the data of the manual's example.
type sizingExample struct {
	shape             keyShape
	keys, inUse, size float64
}

func (g sizingGuide) example() sizingExample {
	n := g.numbers("stores N sessions, of which N are in use at a time. Each is a string of N bytes with a name of N bytes " +
		"and a TTL, for which `MEMORY USAGE` reports N bytes")
	return sizingExample{keyShape{int(n[3]), smallCold, stringOf(int(n[2])), keyTTL}, n[0], n[1], n[4]}
}

func TestSizingExampleFollowsTheRules(t *testing.T) {
	g := readSizingGuide(t)
	e := g.example()
	resident := e.keys * g.resident(e.shape, e.size)
	for figure, want := range map[string]float64{
		"resident data": resident,
		"working set":   e.inUse * e.size,
		"memory limit":  g.memoryLimit(resident, e.inUse*e.size),
		"all keys":      e.keys * e.size,
		"disk":          g.disk(e.keys * e.size),
	} {
		if got := 1e9 * g.numbers("| " + figure + " |…| N GB |")[0]; math.Abs(got-want) > want/100 {
			t.Errorf("%s: the example has %.2f GB, but the rules give %.2f GB", figure, got/1e9, want/1e9)
		}
	}
}
