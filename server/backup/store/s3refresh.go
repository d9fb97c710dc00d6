package store

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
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
	Expires time.Time // zero before the first successful refresh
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

// get returns unexpired credentials, and refreshes them in the background if that is due. It waits for the
// refresh if they have expired, or if they are about to and the source is not known to be failing.
func (r *refresher) get(ctx context.Context) (credentials.Value, error) {
	r.mu.Lock()
	r.refreshIfDueLocked()
	running, left := r.running, time.Until(r.value.Expiration)
	wait := running != nil && (left <= 0 || left < expiryMargin && r.err == nil)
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
	if time.Now().Before(r.value.Expiration) {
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
	wasFailing, expires := r.err != nil, r.value.Expiration
	if r.err = err; err == nil {
		r.value, r.delay = value, 0
		r.due = time.Now().Add(min(time.Until(value.Expiration)/2, maxCredentialAge))
	} else {
		r.delay = min(max(2*r.delay, minRefreshDelay), maxRefreshDelay)
		r.due = time.Now().Add(r.delay)
	}
	close(r.running)
	r.running = nil
	r.mu.Unlock()

	switch {
	case err != nil && !wasFailing && time.Now().Before(expires): // otherwise the requests report the error
		r.log.Warn("cannot refresh the S3 credentials; will retry, and use the current ones until they expire", "expires", expires, "error", err)
	case err == nil && wasFailing:
		r.log.Info("got new S3 credentials", "expires", value.Expiration)
	}
}

// fetch makes one attempt. It rejects incomplete credentials, with which minio-go would send unsigned requests.
func (r *refresher) fetch() (credentials.Value, error) {
	ctx, cancel := context.WithTimeout(context.Background(), fetchTimeout)
	defer cancel()
	value, err := r.source.fetch(ctx)
	switch {
	case err == nil:
	case ctx.Err() != nil:
		return value, fmt.Errorf("%v (the limit is %v)", err, fetchTimeout)
	default:
		return value, err
	}
	if value.AccessKeyID == "" || value.SecretAccessKey == "" || value.Expiration.IsZero() {
		return value, errors.New("the response lacks the keys or their expiry")
	}
	if time.Until(value.Expiration) < minRefreshDelay {
		return value, fmt.Errorf("they expire at %s, which has passed: check this machine's clock", value.Expiration.UTC().Format(time.RFC3339))
	}
	value.SignerType = credentials.SignatureV4
	return value, nil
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
