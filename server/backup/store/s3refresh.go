package store

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/raftkv/raftkv/cluster/sys/sleep"
)

const (
	// maxCredentialAge limits how long revoked credentials stay in use. Credentials that live less than
	// twice as long are refreshed halfway to their expiry.
	maxCredentialAge = 15 * time.Minute
	// expiryMargin allows for clock skew: this close to the expiry, a request waits for the refresh.
	expiryMargin = 5 * time.Minute
	// A refresh makes up to fetchAttempts attempts, fetchDelay apart, of fetchTimeout each.
	fetchAttempts = 3
	fetchDelay    = 250 * time.Millisecond
	fetchTimeout  = 5 * time.Second
	// The delay after a failed refresh doubles from minRefreshDelay to maxRefreshDelay.
	minRefreshDelay = time.Second
	maxRefreshDelay = 10 * time.Second
)

// CredentialStatus describes the temporary credentials of an S3 store. It holds no secrets.
type CredentialStatus struct {
	Source  string    // empty for static keys
	Expires time.Time // zero before the first successful refresh, and if they do not expire
	Error   string    // why the last refresh failed, or ""
}

// refresher is a credentials.Provider that caches the temporary credentials of one source. It has no
// timer, so an unused store contacts nothing and need not be closed.
type refresher struct {
	source credentialSource
	log    *slog.Logger

	mu      sync.Mutex
	value   credentials.Value
	err     error         // of the last refresh
	due     time.Time     // no refresh starts earlier
	delay   time.Duration // 0 unless the last refresh failed
	running chan struct{} // closed when the refresh in flight ends; nil if there is none
}

// get returns usable credentials, and refreshes them in the background if that is due. It waits for the
// refresh if there are none, or if they are about to expire and the source is not known to be failing.
func (r *refresher) get(ctx context.Context) (credentials.Value, error) {
	r.mu.Lock()
	r.refreshIfDueLocked()
	running := r.running
	wait := running != nil && (!r.usableLocked() || lifetime(r.value) < expiryMargin && r.err == nil)
	r.mu.Unlock()
	if wait {
		select {
		case <-running:
		case <-ctx.Done():
			return credentials.Value{}, fmt.Errorf("waiting for S3 credentials from %s: %w", r.source, ctx.Err())
		}
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	if r.usableLocked() {
		return r.value, nil
	}
	if r.err == nil {
		return credentials.Value{}, fmt.Errorf("the S3 credentials from %s expired as soon as they arrived", r.source)
	}
	return credentials.Value{}, r.err
}

func (r *refresher) refreshIfDueLocked() {
	if r.running == nil && !time.Now().Before(r.due) {
		r.running = make(chan struct{})
		go r.refresh()
	}
}

func (r *refresher) refresh() {
	value, err := r.fetch()
	for attempt := 1; err != nil && attempt < fetchAttempts; attempt++ {
		sleep.For(context.Background(), fetchDelay)
		value, err = r.fetch()
	}
	if err != nil {
		// The cause is not wrapped, because a missing token file would look like a missing object.
		err = fmt.Errorf("cannot get S3 credentials from %s: %v", r.source, err)
	}

	r.mu.Lock()
	wasFailing, usable, expires := r.err != nil, r.usableLocked(), r.value.Expiration
	if r.err = err; err == nil {
		r.value, r.delay = value, 0
		r.due = time.Now().Add(min(lifetime(value)/2, maxCredentialAge))
		if lifetime(value) < minRefreshDelay { // an impaired source repeats expired credentials
			r.due = time.Now().Add(maxRefreshDelay)
		}
	} else {
		r.delay = min(max(2*r.delay, minRefreshDelay), maxRefreshDelay)
		r.due = time.Now().Add(r.delay)
	}
	close(r.running)
	r.running = nil
	r.mu.Unlock()

	switch {
	case err != nil && !wasFailing && usable: // otherwise the requests report the error
		r.log.Warn("cannot refresh the S3 credentials; will retry, and use the current ones meanwhile", "expires", expires, "error", err)
	case err == nil && wasFailing:
		r.log.Info("got new S3 credentials", "expires", value.Expiration)
	}
}

// fetch makes one attempt. It rejects incomplete credentials, with which minio-go would send unsigned requests.
func (r *refresher) fetch() (credentials.Value, error) {
	ctx, cancel := context.WithTimeout(context.Background(), fetchTimeout)
	defer cancel()
	keys, err := r.source.fetch(ctx)
	switch {
	case err != nil && ctx.Err() != nil:
		err = fmt.Errorf("%v (the limit is %v)", err, fetchTimeout)
	case err != nil:
	case !keys.HasKeys() || keys.CanExpire && keys.Expires.IsZero():
		err = errors.New("the response lacks the keys or their expiry")
	case keys.CanExpire && time.Until(keys.Expires) < minRefreshDelay && !r.outlivesExpiry():
		err = fmt.Errorf("they expire at %s, which has passed: check this machine's clock", keys.Expires.UTC().Format(time.RFC3339))
	}
	return credentials.Value{
		AccessKeyID: keys.AccessKeyID, SecretAccessKey: keys.SecretAccessKey, SessionToken: keys.SessionToken,
		Expiration: keys.Expires, SignerType: credentials.SignatureV4,
	}, err
}

// outlivesExpiry reports whether expired credentials stay in use. AWS keeps accepting those of an instance while their
// source is impaired.
func (r *refresher) outlivesExpiry() bool { return r.source.name == instance }

// lifetime returns how long v is valid, which is forever if it has no expiry.
func lifetime(v credentials.Value) time.Duration {
	if v.AccessKeyID != "" && v.Expiration.IsZero() {
		return math.MaxInt64
	}
	return time.Until(v.Expiration)
}

func (r *refresher) usableLocked() bool {
	return lifetime(r.value) > 0 || r.value.AccessKeyID != "" && r.outlivesExpiry()
}

func (r *refresher) status() CredentialStatus {
	r.mu.Lock()
	defer r.mu.Unlock()
	st := CredentialStatus{Source: r.source.name, Expires: r.value.Expiration}
	if r.err != nil {
		st.Error = r.err.Error()
		r.refreshIfDueLocked() // or an idle store would report the error until its next request
	}
	return st
}

func (r *refresher) Retrieve() (credentials.Value, error) { return r.get(context.Background()) }

func (r *refresher) RetrieveWithCredContext(c *credentials.CredContext) (credentials.Value, error) {
	if c == nil || c.Context == nil {
		return r.Retrieve()
	}
	return r.get(c.Context)
}

// IsExpired disables minio-go's cache, which would drop valid credentials after a failed refresh.
func (*refresher) IsExpired() bool { return true }
