package commands

import (
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/tracking"
)

// This file implements the CLIENT subcommands for client-side caching. Error texts and the order of
// checks follow redis/src/networking.c:clientCommand.

const trackingSyntax = "<ON | OFF> [REDIRECT client-id] [PREFIX prefix [PREFIX prefix ...]] [BCAST] [OPTIN] [OPTOUT] [NOLOOP]"

const (
	errRedirectTwice   resp.Error = "ERR A client can only redirect to a single other client"
	errRedirectUnknown resp.Error = "ERR The client ID you want redirect to does not exist"
	errPrefixAlone     resp.Error = "ERR PREFIX option requires BCAST mode to be enabled"
	errSwitchBcast     resp.Error = "ERR You can't switch BCAST mode on/off before disabling tracking for this client, and then re-enabling it with a different mode."
	errBcastWithOpt    resp.Error = "ERR OPTIN and OPTOUT are not compatible with BCAST"
	errOptBoth         resp.Error = "ERR You can't specify both OPTIN mode and OPTOUT mode"
	errSwitchOpt       resp.Error = "ERR You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then re-enabling it with a different mode."
	errCachingMode     resp.Error = "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled"
	errCachingYes      resp.Error = "ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode."
	errCachingNo       resp.Error = "ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode."
)

func cmdClientTracking(s caller, args [][]byte, w *resp.Writer) error {
	m, err := s.parseTrackingMode(args[3:])
	if err != nil {
		return err
	}
	switch spec.Upper(args[2]) {
	case "ON":
		if err := s.checkTrackingMode(&m); err != nil {
			return err
		}
		s.Track(m)
	case "OFF":
		s.StopTracking()
	default:
		return resp.ErrSyntax
	}
	w.OK()
	return nil
}

// parseTrackingMode parses the options of CLIENT TRACKING.
func (s caller) parseTrackingMode(options [][]byte) (m tracking.Mode, err error) {
	for i := 0; i < len(options); i++ {
		switch word, more := spec.Upper(options[i]), i+1 < len(options); {
		case word == "REDIRECT" && more:
			i++
			if m.Redirect != 0 {
				return m, errRedirectTwice
			}
			id, ok := decimal.ParseInt(options[i])
			if !ok {
				return m, resp.ErrNotInteger
			}
			if m.Relay, ok = s.view().Redirect(s.Session, id); !ok {
				return m, errRedirectUnknown
			}
			m.Redirect = id
		case word == "PREFIX" && more:
			i++
			m.Prefixes = append(m.Prefixes, string(options[i]))
		case word == "BCAST":
			m.Broadcast = true
		case word == "OPTIN":
			m.OptIn = true
		case word == "OPTOUT":
			m.OptOut = true
		case word == "NOLOOP":
			m.NoLoop = true
		default:
			return m, resp.ErrSyntax
		}
	}
	return m, nil
}

// checkTrackingMode rejects options that conflict with each other or with the client's current
// mode.
func (s caller) checkTrackingMode(m *tracking.Mode) error {
	old, on := s.TrackingMode()
	switch {
	case !m.Broadcast && len(m.Prefixes) > 0:
		return errPrefixAlone
	case on && old.Broadcast != m.Broadcast:
		return errSwitchBcast
	case m.Broadcast && (m.OptIn || m.OptOut):
		return errBcastWithOpt
	case m.OptIn && m.OptOut:
		return errOptBoth
	case m.OptIn && old.OptOut, m.OptOut && old.OptIn:
		return errSwitchOpt
	}
	p, other, exists, found := tracking.Overlap(old.Prefixes, m.Prefixes)
	switch {
	case !found:
		return nil
	case exists:
		other = "an existing prefix '" + other
	default:
		other = "another provided prefix '" + other
	}
	return resp.Error("ERR Prefix '" + p + "' overlaps with " + other + "'. Prefixes for a single client must not overlap.")
}

func cmdClientCaching(s caller, args [][]byte, w *resp.Writer) error {
	m, on := s.TrackingMode()
	if !on {
		return errCachingMode
	}
	switch spec.Upper(args[2]) {
	case "YES":
		if !m.OptIn {
			return errCachingYes
		}
	case "NO":
		if !m.OptOut {
			return errCachingNo
		}
	default:
		return resp.ErrSyntax
	}
	s.SetCaching(true)
	w.OK()
	return nil
}

func cmdClientGetredir(s caller, _ [][]byte, w *resp.Writer) error {
	w.Int(redirectID(s.TrackingMode()))
	return nil
}

// redirectID returns the ID of the client that receives invalidations: 0 if there is no
// redirection, -1 if tracking is off.
func redirectID(m tracking.Mode, on bool) int64 {
	if !on {
		return -1
	}
	return m.Redirect
}

func cmdClientTrackinginfo(s caller, _ [][]byte, w *resp.Writer) error {
	m, on := s.TrackingMode()
	info, _ := s.shared.Tracking.Info(s.ID())
	var flags []string
	for _, f := range []struct {
		set  bool
		name string
	}{
		{!on, "off"}, {on, "on"}, {m.Broadcast, "bcast"}, {m.OptIn, "optin"}, {m.OptIn && s.Caching(), "caching-yes"},
		{m.OptOut, "optout"}, {m.OptOut && s.Caching(), "caching-no"}, {m.NoLoop, "noloop"}, {info.Broken, "broken_redirect"},
	} {
		if f.set {
			flags = append(flags, f.name)
		}
	}
	w.Map(3)
	w.BulkString("flags")
	w.Set(len(flags))
	for _, f := range flags {
		w.BulkString(f)
	}
	w.BulkString("redirect")
	w.Int(redirectID(m, on))
	w.BulkString("prefixes")
	writeStrings(w, m.Prefixes)
	return nil
}
