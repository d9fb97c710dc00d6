package main

import (
	"bytes"
	"debug/buildinfo"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// binary is a raftkv executable for one architecture.
type binary struct {
	arch, path string
	data       []byte
	info       *buildinfo.BuildInfo
	licenses   []byte // license texts of all linked modules
}

// addBinary adds raftkv to the release, building it unless src names an existing executable.
func (r *release) addBinary(arch, src string) (b *binary, err error) {
	if arch != "amd64" && arch != "arm64" {
		return nil, fmt.Errorf("unsupported architecture %q: want amd64 or arm64", arch)
	}
	b = &binary{arch: arch, path: r.path("linux_"+arch, "")}
	if src == "" {
		src = filepath.Join(r.work, "raftkv")
		if err := r.build(arch, src); err != nil {
			return nil, err
		}
	}
	if b.data, err = os.ReadFile(src); err != nil {
		return nil, err
	}
	if b.info, err = buildinfo.Read(bytes.NewReader(b.data)); err != nil {
		return nil, fmt.Errorf("%s: %w", src, err)
	}
	if !strings.Contains(b.info.String(), "\tGOARCH="+arch+"\n") {
		return nil, fmt.Errorf("%s is not a binary for %s", src, arch)
	}
	if b.licenses, err = licenses(b.info); err != nil {
		return nil, err
	}
	return b, os.WriteFile(b.path, b.data, 0o755)
}

// build compiles raftkv reproducibly, independent of local paths, the C library and the Go
// environment.
func (r *release) build(arch, path string) error {
	const config = "github.com/raftkv/raftkv/cmd/internal/config"
	link := fmt.Sprintf("-s -w -X %s.version=%s -X %[1]s.commit=%[3]s", config, r.version, r.commit)
	cmd := exec.Command("go", "build", "-trimpath", "-buildvcs=false", "-ldflags", link, "-o", path, "./cmd/raftkv")
	cmd.Dir = repoRoot
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS=linux", "GOARCH="+arch,
		"GOAMD64=v1", "GOARM64=v8.0", "GOFLAGS=-mod=readonly", "GOWORK=off", "GOEXPERIMENT=")
	_, err := output(cmd)
	return err
}

var licenseFile = regexp.MustCompile(`(?i)^(licen[cs]e|copying|notice)`)

// licenses concatenates the license files of the binary's modules, which must be distributed with
// it.
func licenses(info *buildinfo.BuildInfo) ([]byte, error) {
	text, err := os.ReadFile(filepath.Join(repoRoot, "LICENSE"))
	if err != nil {
		return nil, err
	}
	text = append(text, "\nThe binary contains the Go standard library, under the licence of golang.org/x/sys, and these modules.\n"+
		"\"go mod download MODULE@VERSION\" fetches the source of each.\n"...)
	list := exec.Command("go", "list", "-m", "-f", "{{.Dir}}")
	list.Dir = repoRoot
	for _, m := range info.Deps {
		list.Args = append(list.Args, m.Path+"@"+m.Version)
	}
	modules := slices.Clone(list.Args[len(list.Args)-len(info.Deps):])
	dirs, err := output(list)
	if err != nil {
		return nil, err
	}
	for i, dir := range strings.Split(dirs, "\n") {
		entries, err := os.ReadDir(dir)
		if err != nil {
			return nil, fmt.Errorf("cannot read the source of %s: %w", modules[i], err)
		}
		for _, e := range entries {
			if e.IsDir() || !licenseFile.MatchString(e.Name()) {
				continue
			}
			license, err := os.ReadFile(filepath.Join(dir, e.Name()))
			if err != nil {
				return nil, err
			}
			text = fmt.Appendf(text, "\n==== %s: %s\n\n%s", modules[i], e.Name(), license)
		}
	}
	return text, nil
}
