// Command push uploads the two images and the Helm chart of a release to an OCI registry. It builds
// nothing, and needs neither Docker nor Helm.
//
// It logs in with REGISTRY_USER and REGISTRY_PASSWORD, if they are set. For each artifact it prints
// the digest and the name, in the format of sha256sum. CHART_REPOSITORY replaces charts/raftkv, for a
// registry that has no nested repositories.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
)

// manifest is the root of an image or of a chart.
type manifest interface {
	remote.Taggable
	Digest() (v1.Hash, error)
}

// artifact is a manifest and its destination.
type artifact struct {
	manifest manifest
	digest   v1.Hash
	tag      name.Tag
}

func main() {
	dir := flag.String("release", "", "the directory that make release has written")
	registry := flag.String("registry", "", "HOST/PATH, under which the repositories are created")
	flag.Parse()
	if err := push(*dir, *registry); err != nil {
		fmt.Fprintln(os.Stderr, "push:", err)
		os.Exit(1)
	}
}

func push(dir, registry string) error {
	// Without strict validation, a name that has no host would go to a default registry.
	if _, err := name.NewRepository(registry+"/raftkv", name.StrictValidation); err != nil {
		return fmt.Errorf("invalid registry %q: want HOST or HOST/PATH, in lower case", registry)
	}
	r, err := openRelease(dir)
	if err != nil {
		return err
	}
	defer r.close()
	artifacts, err := collect(r, registry)
	if err != nil {
		return err
	}
	login := authn.Anonymous
	if password := os.Getenv("REGISTRY_PASSWORD"); password != "" {
		login = &authn.Basic{Username: os.Getenv("REGISTRY_USER"), Password: password}
	}
	return upload(artifacts, login)
}

// upload writes nothing unless all tags are free or have the same content.
func upload(artifacts []artifact, login authn.Authenticator) error {
	for _, a := range artifacts {
		if err := a.checkTag(login); err != nil {
			return err
		}
	}
	for _, a := range artifacts {
		if err := remote.Push(a.tag, a.manifest, remote.WithAuth(login)); err != nil {
			return fmt.Errorf("%s: %w", a.tag, err)
		}
		fmt.Printf("%s  %s\n", a.digest.Hex, a.tag.Context())
	}
	return nil
}

// collect returns the release's artifacts. The chart is last, because it refers to an image.
func collect(r *release, registry string) (artifacts []artifact, err error) {
	minimal, minimalErr := r.index("raftkv")
	dropIn, dropInErr := r.index("raftkv-drop-in")
	chart, chartErr := r.chart(registry + "/raftkv")
	if err := errors.Join(minimalErr, dropInErr, chartErr); err != nil {
		return nil, err
	}
	for _, source := range []struct {
		repository string
		manifest   manifest
	}{{"raftkv", minimal}, {"raftkv-drop-in", dropIn}, {cmp.Or(os.Getenv("CHART_REPOSITORY"), "charts/raftkv"), chart}} {
		a := artifact{manifest: source.manifest}
		if a.tag, err = name.NewTag(registry+"/"+source.repository+":"+r.version, name.StrictValidation); err != nil {
			return nil, err
		}
		if a.digest, err = a.manifest.Digest(); err != nil {
			return nil, err
		}
		artifacts = append(artifacts, a)
	}
	return artifacts, nil
}

// checkTag fails if the registry has other content under the artifact's tag.
func (a artifact) checkTag(login authn.Authenticator) error {
	// Ask with the scope of the upload. Some registries grant nothing for a pull from a repository that does not exist
	// yet, and then answer 401 as for a wrong login.
	scopes := []string{a.tag.Scope(transport.PushScope)}
	asPusher, err := transport.NewWithContext(context.Background(), a.tag.Registry, login, transport.NewRetry(remote.DefaultTransport), scopes)
	if err != nil {
		return fmt.Errorf("%s: %w", a.tag, err)
	}
	found, err := remote.Get(a.tag, remote.WithTransport(asPusher))
	if reply, ok := errors.AsType[*transport.Error](err); ok {
		// Some registries answer 403 for a repository that does not exist yet. A real refusal stops the upload too.
		if reply.StatusCode == http.StatusNotFound || reply.StatusCode == http.StatusForbidden {
			return nil
		}
	}
	if err != nil {
		return fmt.Errorf("%s: %w", a.tag, err)
	}
	if found.Digest != a.digest {
		return fmt.Errorf("%s already exists with other content: release a new version", a.tag)
	}
	return nil
}
