package main

import (
	"bytes"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// user is the minimal image's UID and GID, the conventional "nonroot" value.
const user = 65532

// imageConfig mirrors image/Dockerfile, so that building a release needs no container engine. make
// test-release compares the two.
func imageConfig() v1.Config {
	return v1.Config{
		Env:          []string{"PATH=/usr/bin", "RAFTKV_CONFIG=/etc/raftkv/raftkv.yaml"},
		User:         fmt.Sprintf("%d:%[1]d", user),
		WorkingDir:   "/var/lib/raftkv",
		Volumes:      map[string]struct{}{"/var/lib/raftkv": {}},
		ExposedPorts: map[string]struct{}{"6379/tcp": {}, "8000/tcp": {}, "8080/tcp": {}},
		Healthcheck: &v1.HealthConfig{
			Test:     []string{"CMD", "/usr/bin/raftkv", "health"},
			Interval: 10 * time.Second, Timeout: 5 * time.Second, StartPeriod: time.Minute, Retries: 6,
		},
		Entrypoint: []string{"/usr/bin/raftkv"},
	}
}

// variant describes one of the two images for one architecture.
type variant struct {
	suffix string // follows raftkv in the image's name, and image in the name of its build context
	arch   string
	config v1.Config
	rootfs []byte // the only layer
}

// writeMinimalImage writes the image that holds only the binary.
func (r *release) writeMinimalImage(b *binary) error {
	rootfs, err := r.rootfs(b)
	if err != nil {
		return err
	}
	return r.writeImage(variant{arch: b.arch, config: imageConfig(), rootfs: rootfs})
}

// imagePath returns the output path of one of an image's files.
func (r *release) imagePath(v variant, extension string) string {
	return filepath.Join(r.out, "raftkv"+v.suffix+"_"+r.version+"_"+v.arch+extension)
}

// writeImage writes an image as Docker and OCI archives, along with the Dockerfile's build
// context.
func (r *release) writeImage(v variant) error {
	dockerfile, err := os.ReadFile(filepath.Join("image"+v.suffix, "Dockerfile"))
	if err != nil {
		return err
	}
	image, err := r.image(v)
	if err != nil {
		return err
	}
	tag, err := name.NewTag("raftkv" + v.suffix + ":" + r.version)
	if err != nil {
		return err
	}
	context := filepath.Join(r.out, "image"+v.suffix)
	return errors.Join(
		os.MkdirAll(context, 0o755),
		os.WriteFile(filepath.Join(context, "Dockerfile"), dockerfile, 0o644),
		os.WriteFile(filepath.Join(context, "rootfs-"+v.arch+".tar"), v.rootfs, 0o644),
		tarball.WriteToFile(r.imagePath(v, ".docker.tar"), tag, image),
		r.writeOCI(v, image),
	)
}

// rootfs returns the minimal image's layer.
func (r *release) rootfs(b *binary) ([]byte, error) {
	settings, err := os.ReadFile("image/raftkv.yaml")
	if err != nil {
		return nil, err
	}
	var all []file
	for _, dir := range []string{"etc/", "etc/raftkv/", "etc/ssl/", "etc/ssl/certs/", "usr/", "usr/bin/", "var/", "var/lib/"} {
		all = append(all, file{name: dir, mode: 0o755})
	}
	return r.tar(append(all,
		file{name: "LICENSES", mode: 0o644, data: b.licenses},
		file{name: "etc/group", mode: 0o644, data: fmt.Appendf(nil, "raftkv:x:%d:\n", user)},
		file{name: "etc/passwd", mode: 0o644, data: fmt.Appendf(nil, "raftkv:x:%d:%[1]d::/var/lib/raftkv:/nonexistent\n", user)},
		file{name: "etc/raftkv/raftkv.yaml", mode: 0o644, data: settings},
		file{name: "etc/ssl/certs/ca-certificates.crt", mode: 0o644, data: caBundle()},
		file{name: "tmp/", mode: 0o1777},
		file{name: "usr/bin/raftkv", mode: 0o755, data: b.data},
		file{name: "var/lib/raftkv/", mode: 0o700, owner: user}, // a new volume inherits this owner
	))
}

// caBundle returns Mozilla's root certificates as PEM. Roots with constraints are omitted, because
// PEM cannot express them.
func caBundle() (text []byte) {
	for root := range bundle.Roots() {
		if root.Constraint == nil {
			text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return text
}

func (r *release) image(v variant) (v1.Image, error) {
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(v.rootfs)), nil }
	layer, err := tarball.LayerFromOpener(open, tarball.WithMediaType(types.OCILayer), tarball.WithCompressionLevel(6), tarball.WithCompressedCaching)
	if err != nil {
		return nil, err
	}
	config := v.config
	config.Labels = map[string]string{"org.opencontainers.image.version": r.version, "org.opencontainers.image.revision": r.commit}
	created := v1.Time{Time: r.time}
	base, err := mutate.ConfigFile(mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON),
		&v1.ConfigFile{OS: "linux", Architecture: v.arch, Created: created, Config: config, RootFS: v1.RootFS{Type: "layers"}})
	if err != nil {
		return nil, err
	}
	return mutate.Append(base, mutate.Addendum{Layer: layer, History: v1.History{Created: created, CreatedBy: "make release"}})
}

func (r *release) writeOCI(v variant, image v1.Image) error {
	dir := filepath.Join(r.work, "oci-"+v.arch+v.suffix)
	index, err := layout.Write(dir, empty.Index)
	if err != nil {
		return err
	}
	named := layout.WithAnnotations(map[string]string{"org.opencontainers.image.ref.name": "raftkv" + v.suffix + ":" + r.version})
	if err := index.AppendImage(image, named, layout.WithPlatform(v1.Platform{OS: "linux", Architecture: v.arch})); err != nil {
		return err
	}
	files, err := readTree(dir, "")
	if err != nil {
		return err
	}
	archive, err := r.tar(files)
	if err != nil {
		return err
	}
	return os.WriteFile(r.imagePath(v, ".oci.tar"), archive, 0o644)
}
