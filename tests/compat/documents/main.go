// Command documents checks the JSON commands against references that the project does not include. It exits with 1
// if it finds a difference that no rule explains.
//
//	go run ./tests/compat/documents -module PATH   random commands, against Valkey with that valkey-json library
//	go run ./tests/compat/documents -cts PATH      the cts.json of the JSONPath Compliance Test Suite
package main

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/peer"
)

func main() {
	module := flag.String("module", "", "the path of valkey-json's shared library")
	suite := flag.String("cts", "", "the path of cts.json")
	commands := flag.Int("commands", 1_000_000, "how many random commands to run")
	seed := flag.Uint64("seed", 1, "random seed")
	flag.Parse()
	counts := tally{}
	ours, err := peer.NewMachine()
	switch {
	case err != nil:
	case *suite != "":
		err = checkSuite(machine{ours}, *suite, counts)
	case *module != "":
		err = compareRandom(machine{ours}, randomRun{*module, *commands, *seed}, counts)
	default:
		err = flag.ErrHelp
		flag.Usage()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "documents:", err)
		os.Exit(2)
	}
	for _, outcome := range slices.Sorted(maps.Keys(counts)) {
		fmt.Printf("%8d  %s\n", counts[outcome], outcome)
	}
	if counts[unexplained] > 0 {
		os.Exit(1)
	}
}

// tally counts the cases by outcome: one of the following, or the rule that explains a difference.
type tally map[string]int

const (
	agreed      = "(same)"
	unexplained = "(unexplained)"
)

// add counts an outcome, and prints the first unexplained cases.
func (t tally) add(outcome string, describe func() string) {
	const maxPrinted = 25
	if t[outcome]++; outcome == unexplained && t[outcome] <= maxPrinted {
		fmt.Println(describe())
	}
}

// server runs commands in RESP2.
type server interface {
	Do(args [][]byte) ([]byte, error)
}

type machine struct{ *peer.Machine }

// Do implements server.
func (m machine) Do(args [][]byte) ([]byte, error) {
	return m.Machine.Do(peer.Call{Proto: 2, Now: 1, Args: args})
}

// call returns the reply to a command. It exits if the server fails.
func call(s server, words ...string) resp.Value {
	reply, err := parse(s.Do(argsOf(words)))
	if err != nil {
		fmt.Fprintf(os.Stderr, "documents: %q: %v\n", words, err)
		os.Exit(2)
	}
	return reply
}

func argsOf(words []string) [][]byte {
	args := make([][]byte, len(words))
	for i, word := range words {
		args[i] = []byte(word)
	}
	return args
}

func parse(raw []byte, err error) (resp.Value, error) {
	if err != nil {
		return resp.Value{}, err
	}
	return resp.Parse(raw)
}
