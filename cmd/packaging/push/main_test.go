package main

import (
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	"github.com/google/go-containerregistry/pkg/v1/random"
)

// tokenRegistry has one repository, which its first manifest creates. As the token specification allows, its token server
// grants less than was requested without an error. Until the repository exists, it grants access only for a push.
type tokenRegistry struct {
	storage http.Handler
	exists  atomic.Bool
}

func (g *tokenRegistry) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.URL.Path == "/token":
		_, password, _ := r.BasicAuth()
		forPush := slices.ContainsFunc(r.URL.Query()["scope"], func(scope string) bool { return strings.Contains(scope, "push") })
		token := "nothing"
		if password == "secret" && (forPush || g.exists.Load()) {
			token = "granted"
		}
		_ = json.NewEncoder(w).Encode(map[string]string{"token": token})
	case r.Header.Get("Authorization") != "Bearer granted":
		w.Header().Set("WWW-Authenticate", `Bearer realm="http://`+r.Host+`/token",service="test"`)
		http.Error(w, `{"errors":[{"code":"UNAUTHORIZED"}]}`, http.StatusUnauthorized)
	default:
		if r.Method == http.MethodPut && strings.Contains(r.URL.Path, "/manifests/") {
			g.exists.Store(true)
		}
		g.storage.ServeHTTP(w, r)
	}
}

func newArtifact(t *testing.T, host string) artifact {
	t.Helper()
	image, err := random.Image(16, 1)
	a := artifact{manifest: image}
	if err == nil {
		a.digest, err = image.Digest()
	}
	if err == nil {
		a.tag, err = name.NewTag(host+"/team/raftkv:1.2.3", name.StrictValidation)
	}
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func TestFirstPush(t *testing.T) {
	server := httptest.NewServer(&tokenRegistry{storage: registry.New(registry.Logger(log.New(io.Discard, "", 0)))})
	defer server.Close()
	first, other := newArtifact(t, server.Listener.Addr().String()), newArtifact(t, server.Listener.Addr().String())
	for _, step := range []struct {
		name           string
		artifact       artifact
		password, want string
	}{
		{"wrong password", first, "wrong", "UNAUTHORIZED"},
		{"new repository", first, "secret", "<nil>"},
		{"same content", first, "secret", "<nil>"},
		{"other content", other, "secret", "already exists with other content"},
	} {
		err := upload([]artifact{step.artifact}, &authn.Basic{Username: "app", Password: step.password})
		if !strings.Contains(fmt.Sprint(err), step.want) {
			t.Errorf("%s: got %v, want %s", step.name, err, step.want)
		}
	}
}
