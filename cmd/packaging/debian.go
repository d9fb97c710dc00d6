package main

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/CycloneDX/cyclonedx-go"
	"github.com/blakesmith/ar"
	"github.com/ulikunitz/xz"
)

// debianPackage is one of Debian's binary packages.
type debianPackage struct {
	name, arch, sha256 string
	control            []byte
	files              map[string][]byte // by path, without a leading slash
}

// readDebianPackage reads a package that fetch.sh has downloaded. If pinned is set, SHA256SUMS must
// list it.
func readDebianPackage(name, arch string, pinned bool) (*debianPackage, error) {
	base := name + "_" + arch + ".deb"
	data, err := os.ReadFile(filepath.Join(repoRoot, ".build", "shells", base))
	if err != nil {
		return nil, fmt.Errorf("%w: run sh cmd/packaging/%sfetch.sh %s", err, dropInDir, arch)
	}
	p := &debianPackage{name: name, arch: arch, sha256: fmt.Sprintf("%x", sha256.Sum256(data)), files: map[string][]byte{}}
	sums, err := os.ReadFile(dropInDir + "SHA256SUMS")
	if err != nil {
		return nil, err
	}
	if line := p.sha256 + "  " + base + "\n"; pinned && !bytes.Contains(sums, []byte(line)) {
		return nil, fmt.Errorf(".build/shells/%s is not the pinned version: replace the file, or accept it by committing %q to cmd/packaging/%sSHA256SUMS",
			base, strings.TrimSpace(line), dropInDir)
	}
	for members := ar.NewReader(bytes.NewReader(data)); ; {
		member, err := members.Next()
		if err == io.EOF {
			p.control = p.files["control"]
			return p, nil
		}
		if err == nil && strings.HasSuffix(member.Name, ".tar.xz") {
			err = p.unpack(members)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", base, err)
		}
	}
}

// unpack adds the files of a compressed tar archive.
func (p *debianPackage) unpack(compressed io.Reader) error {
	data, err := io.ReadAll(compressed) // package xz reads byte by byte
	if err != nil {
		return err
	}
	plain, err := xz.NewReader(bytes.NewReader(data))
	if err != nil {
		return err
	}
	for archive := tar.NewReader(plain); ; {
		header, err := archive.Next()
		if err == io.EOF {
			return nil
		}
		if err == nil {
			p.files[path.Clean(header.Name)], err = io.ReadAll(archive)
		}
		if err != nil {
			return err
		}
	}
}

// field returns a one-line field of the control file.
func (p *debianPackage) field(name string) string {
	_, rest, _ := strings.Cut("\n"+string(p.control), "\n"+name+": ")
	value, _, _ := strings.Cut(rest, "\n")
	return value
}

// component describes the package and, below it, the libraries that are linked into it.
func (p *debianPackage) component() cyclonedx.Component {
	self := debianComponent(p.name, p.field("Version"), p.arch)
	self.Type = cyclonedx.ComponentTypeApplication
	self.Hashes = &[]cyclonedx.Hash{{Algorithm: cyclonedx.HashAlgoSHA256, Value: p.sha256}}
	var linked []cyclonedx.Component
	for source := range strings.SplitSeq(p.field("Built-Using"), ", ") {
		if name, version, ok := strings.Cut(strings.TrimSuffix(source, ")"), " (= "); ok {
			library := debianComponent(name, version, "source")
			library.BOMRef = p.name + "/" + name // both shells contain the C library
			linked = append(linked, library)
		}
	}
	self.Components = &linked
	return self
}

func debianComponent(name, version, arch string) cyclonedx.Component {
	url := "pkg:deb/debian/" + name + "@" + strings.ReplaceAll(version, "+", "%2B") + "?arch=" + arch + "&distro=debian-12"
	return cyclonedx.Component{Type: cyclonedx.ComponentTypeLibrary, BOMRef: url, Name: name, Version: version, PackageURL: url}
}
