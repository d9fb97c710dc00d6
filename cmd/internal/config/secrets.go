package config

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/raftkv/raftkv/server/settings"
	"github.com/raftkv/raftkv/server/textfile"
)

// fileSuffix turns the name of a Secret setting into that of a setting that names a file with the
// secret.
const fileSuffix = "-file"

// maxSecretFile limits the size of such a file.
const maxSecretFile = 64 << 10

func isSecret(f *kong.Flag) bool { return f.Target.Type() == reflect.TypeFor[Secret]() }

// secretFileNames returns the settings that read the Secret flags from files.
func secretFileNames(flags []*kong.Flag) (names []string) {
	for _, f := range flags {
		if isSecret(f) {
			names = append(names, f.Name+fileSuffix)
		}
	}
	return names
}

// readSecrets sets the secrets that come from files, and records all files that contain secrets.
func (c *Config) readSecrets(src *resolver, flags []*kong.Flag) error {
	for _, f := range flags {
		if !isSecret(f) {
			continue
		}
		c.addSecretFile(src.filesWith(f.Name)...)
		if line := src.file[f.Name]; line.isList && src.rank(f.Name) == fromYAML {
			c.Warnings = append(c.Warnings, f.Name+" is a YAML list, so the brackets are not part of the secret; put it in quotes if they should be")
		}
		name := f.Name + fileSuffix
		path, given := src.lookup(name)
		if !given || path.rank < src.rank(f.Name) {
			continue
		}
		src.origin[name] = path.origin
		if path.rank == src.rank(f.Name) {
			return Usagef("--%s: %s is set as well: remove one of the two", name, f.Name)
		}
		secret, err := readSecret(path.value)
		if err != nil {
			return Usagef("--%s: %q: %v", name, path.value, err)
		}
		f.Target.SetString(secret)
		src.secretFiles[f.Name] = path.value
		c.addSecretFile(path.value)
	}
	for _, d := range settings.InScope(settings.Inert) {
		for _, name := range d.Names() {
			if d.Secret {
				c.addSecretFile(src.filesWith(name)...)
			}
		}
	}
	return nil
}

func (c *Config) addSecretFile(paths ...string) {
	for _, path := range paths {
		if !slices.Contains(c.SecretFiles, path) {
			c.SecretFiles = append(c.SecretFiles, path)
		}
	}
}

// readSecret returns the only line of a file. An empty file is an error, because it would turn
// authentication off.
func readSecret(path string) (secret string, err error) {
	var data []byte
	f, err := os.Open(path)
	if err == nil {
		defer f.Close()
		data, err = io.ReadAll(io.LimitReader(f, maxSecretFile+1))
	}
	if onPath, ok := errors.AsType[*fs.PathError](err); ok {
		return "", onPath.Err
	}
	switch secret = strings.TrimRight(string(textfile.Decode(data)), "\n"); {
	case len(data) > maxSecretFile || strings.Contains(secret, "\n"):
		return "", errors.New("the file must hold only the secret, on one line of at most 64 KiB")
	case strings.TrimSpace(secret) == "":
		return "", errors.New("the file is empty")
	}
	return secret, err
}

// placeholder matches the variable references of shells, Compose, Kubernetes and template engines.
// A bare $NAME must look like a variable's name, because a password may start with a dollar sign.
var placeholder = regexp.MustCompile(`\$\{[A-Za-z_]\w*(?::?[-?=][^}]*)?\}|^\$\([A-Za-z_]\w*\)$|^\$(?:[A-Z][A-Z0-9]*(?:_[A-Z0-9]+)+|PASSWORD)$|^\{\{.*\}\}$`)

const looksLikeVariable = "looks like a variable that was not expanded"

func isPlaceholder(secret string) bool { return placeholder.MatchString(secret) }

// checkPlaceholders keeps a text such as ${REDIS_PASSWORD} from becoming a secret that anyone can
// guess. A node that has already run only warns, because its clients may be using that text.
func (c *Config) checkPlaceholders(src *resolver, flags []*kong.Flag) error {
	for _, f := range flags {
		switch {
		case !isSecret(f) || src.secretFiles[f.Name] != "" || !isPlaceholder(f.Target.String()):
		case isDataDir(c.DataDir):
			c.Warnings = append(c.Warnings, f.Name+" "+looksLikeVariable+"; that text itself is the secret, so change it")
		default:
			return Usagef("--%s: the value %s: set %s in the environment, or use %[1]s%[4]s, which takes any text literally",
				f.Name, looksLikeVariable, envName(f.Name), fileSuffix)
		}
	}
	return nil
}
