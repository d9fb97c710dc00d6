//go:build linux

package workload

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/tests/harness/chaos/check"
)

// jsonRequest translates an operation of check.JSON.
func jsonRequest(op *check.Op) request {
	if op.Kind == check.Get {
		return request{[][]any{{"JSON.GET", op.Key, "$.tokens[*]"}}, joinedStrings}
	}
	commands := [][]any{
		{"MULTI"}, {"JSON.SET", op.Key, "$", `{"tokens":[]}`, "NX"}, {"JSON.ARRAPPEND", op.Key, ".tokens", strconv.Quote(op.Arg)}, {"EXEC"},
	}
	return request{commands, func(replies []any) check.Value {
		results, _ := replies[len(replies)-1].([]any)
		if len(results) != 2 {
			return check.NilValue()
		}
		return check.IntValue(value(results[1]).Int * int64(len(op.Arg)))
	}}
}

// joinedStrings converts a reply of JSON.GET whose matches are strings. Any other text is kept, for the checker to reject.
func joinedStrings(replies []any) check.Value {
	v := value(replies[0])
	var matches []string
	if json.Unmarshal([]byte(v.Text), &matches) == nil {
		v.Text = strings.Join(matches, "")
	}
	return v
}

// bloomRequest translates an operation of check.Bloom. A filter cannot list its items, so a read asks for every token that
// has been sent to it. The capacity is small, so that filters keep growing.
func (s *Session) bloomRequest(op *check.Op) request {
	s.rec.mu.Lock()
	defer s.rec.mu.Unlock()
	if op.Kind == check.Append {
		s.rec.items[op.Key] = append(s.rec.items[op.Key], op.Arg)
		return request{[][]any{{"BF.INSERT", op.Key, "CAPACITY", 8, "ERROR", "1e-15", "ITEMS", op.Arg}}, noResult}
	}
	tokens := append([]string{"never added"}, s.rec.items[op.Key]...)
	return request{[][]any{append([]any{"BF.MEXISTS", op.Key}, list(tokens)...)}, func(replies []any) check.Value {
		var present []string
		answers, _ := replies[0].([]any)
		for i, answer := range answers {
			if fmt.Sprint(answer) == "1" {
				present = append(present, tokens[i])
			}
		}
		return check.ListValue(present...)
	}}
}

func noResult([]any) check.Value { return check.Value{} }
