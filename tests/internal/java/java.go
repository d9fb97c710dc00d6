// Package java runs the programs of the tests' Maven module, which `make deps` compiles. It knows
// nothing about what the programs do.
package java

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/raftkv/raftkv/tests/support/repo"
)

// Options make a JVM start quickly and leave the machine to the servers.
const Options = "-Xmx256m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData"

// Command returns the command that runs a main class of the module.
func Command(main string, args ...string) (*exec.Cmd, error) {
	path, err := ClassPath()
	if err != nil {
		return nil, err
	}
	return exec.Command("java", slices.Concat(strings.Fields(Options), []string{"-cp", path, main}, args)...), nil
}

// ClassPath returns the module's classes and libraries. It fails if the module is not compiled or
// has changed since.
func ClassPath() (string, error) {
	path, err := classPath()
	if err != nil {
		return "", fmt.Errorf("%w; run make deps FOR=java", err)
	}
	return path, nil
}

var classPath = sync.OnceValues(func() (string, error) {
	root, err := repo.Root()
	if err != nil {
		return "", err
	}
	module, built := filepath.Join(root, "tests/programs/testdata/java"), filepath.Join(root, ".build/java")
	if err := same(filepath.Join(module, "pom.xml"), filepath.Join(built, "installed.xml")); err != nil {
		return "", err
	}
	sources := filepath.Join(module, "src")
	err = fs.WalkDir(os.DirFS(sources), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		return same(filepath.Join(sources, name), filepath.Join(built, "compiled", name))
	})
	return filepath.Join(built, "classes") + string(filepath.ListSeparator) + filepath.Join(built, "lib", "*"), err
})

// same checks that a source file equals the copy that tests/tools/java.sh made when it built the module.
func same(source, copied string) error {
	want, err := os.ReadFile(source)
	if err != nil {
		return err
	}
	if got, err := os.ReadFile(copied); err != nil || !bytes.Equal(got, want) {
		return fmt.Errorf("%s is not compiled", source)
	}
	return nil
}
