package cli

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/cmd/internal/imagestyle"
	"github.com/raftkv/raftkv/cmd/internal/imagestyle/container"
	"github.com/raftkv/raftkv/cmd/internal/redisconf"
	"github.com/raftkv/raftkv/cmd/internal/service"
)

// imageStyle applies the conventions of the image that a drop-in node replaces. Its Decision is nil outside the
// drop-in image, and for a node that was not started as redis-server or valkey-server.
type imageStyle struct{ *imagestyle.Decision }

// styledInvocation returns the node's invocation, with the settings of the replaced image.
func styledInvocation(args []string, env environment) (config.Invocation, imageStyle, error) {
	in, name := invocation(args, env), os.Args[0]
	if len(args) > 0 && redisconf.IsServerName(args[0]) {
		name, args = args[0], args[1:]
	}
	if env.get("RAFTKV_DROP_IN") != "yes" || !redisconf.IsServerName(name) || config.AsksForText(args) {
		return in, imageStyle{}, nil
	}
	c := container.New(os.DirFS("/"), env.environ, args)
	c.IsValkey = redisconf.IsValkeyName(name)
	d, err := imagestyle.Decide(c)
	if err != nil {
		return in, imageStyle{}, config.Usagef("%v", err)
	}
	if d.IsValkey {
		name = "valkey-server"
	}
	if len(d.Directives) > 0 {
		in.Args, in.Preset = append([]string{name}, d.Args...), d.Directives
	}
	return in, imageStyle{d}, nil
}

// enter creates the image's directory inside a new volume. If the directory belongs to the image's user, enter
// gives up root at once.
func (s imageStyle) enter(env environment) error {
	if s.Decision == nil || s.User == nil {
		return nil
	}
	_ = os.MkdirAll(s.Dir, 0o755) // the dir directive reports a missing directory
	if os.Geteuid() != 0 || staysRoot(env) || !service.IsOwnedBy(s.Dir, s.User.UID) {
		return nil
	}
	return becomeUser(*s.User)
}

// check adds the decision to cfg's warnings, and refuses a first start that would pass over data.
func (s imageStyle) check(cfg *config.Config) error {
	if s.Decision == nil {
		return nil
	}
	cfg.Warnings = append(cfg.Warnings, s.Notes...)
	if s.Ignored != "" && !cfg.HasPassword() {
		cfg.Warnings = append(cfg.Warnings, s.Ignored)
	}
	if _, err := os.Stat(filepath.Join(cfg.DataDir, datadir.IdentityFile)); !os.IsNotExist(err) || len(cfg.Join) > 0 {
		return nil
	}
	if err := s.CheckFirstStart(absPath(cfg.Redis.Files.Dir), cfg.Redis.Files.Source() != ""); err != nil {
		return config.Usagef("%v", err)
	}
	return nil
}

// user returns the account to which a node that was started as root switches.
func (s imageStyle) user(cfg *config.Config) container.User {
	if s.Decision != nil {
		if u := s.UserFor(absPath(cfg.Redis.Files.Dir)); u != nil {
			return *u
		}
	}
	return container.User{UID: redisUser, GID: redisUser}
}

// record must be called before the node writes any data.
func (s imageStyle) record() error {
	if s.Decision == nil || s.Marker == "" {
		return nil
	}
	f, err := os.OpenFile(s.Marker, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644)
	if os.IsExist(err) {
		return nil
	} else if err != nil {
		return fmt.Errorf("cannot record which image this service follows: %w", err)
	}
	return f.Close() // creating the data directory syncs the parent
}
