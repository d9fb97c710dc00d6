// Command check warns if the tests cannot create memory cgroups. The Makefile runs it because go test hides the output
// of tests that pass.
package main

import (
	"fmt"

	"github.com/raftkv/raftkv/tests/internal/cgroup"
)

func main() {
	if warning := cgroup.FallbackWarning(); warning != "" {
		fmt.Println(warning)
	}
}
