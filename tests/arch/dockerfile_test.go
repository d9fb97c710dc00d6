package arch

import (
	"os"
	"regexp"
	"testing"
)

// In BuildKit, a default hides the automatic value, so every image would get the amd64 binary.
func TestDockerfileTakesTheTargetArchitecture(t *testing.T) {
	text, err := os.ReadFile("../../cmd/packaging/image/Dockerfile")
	if err != nil {
		t.Fatal(err)
	}
	if !regexp.MustCompile(`(?m)^ARG TARGETARCH$`).Match(text) {
		t.Error("the Dockerfile must declare ARG TARGETARCH without a default")
	}
}
