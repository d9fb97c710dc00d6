package store

import (
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
)

// credentialClient is the only HTTP client of AWS's SDK during one fetch. It contacts no host but the source's,
// follows no redirects and limits the response. The SDK's errors quote URLs and responses, so it also keeps an
// error without secrets.
type credentialClient struct {
	credentialSource
	token string // the secret that the requests carry
	err   error  // of the last request
}

// Do implements aws.HTTPClient.
func (c *credentialClient) Do(r *http.Request) (res *http.Response, _ error) {
	res, c.err = c.roundTrip(r)
	if c.err != nil && c.name == instance && r.Method == http.MethodPut {
		c.err = fmt.Errorf("no IMDSv2 token (in a container, the instance's hop limit must be at least 2): %w", c.err)
	}
	return res, c.err
}

func (c *credentialClient) roundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Scheme != c.url.Scheme || r.URL.Host != c.url.Host {
		return nil, fmt.Errorf("%s is not the endpoint for credentials", r.URL.Host)
	}
	if c.name == instance { // the SDK drops the endpoint's path
		r = r.Clone(r.Context())
		r.URL.Path = strings.TrimRight(c.url.Path, "/") + r.URL.Path
		c.token = r.Header.Get("X-Aws-Ec2-Metadata-Token")
	}
	res, err := c.transport.RoundTrip(r)
	if err != nil {
		return nil, errors.New(c.redact(err.Error()))
	}
	defer res.Body.Close()
	body, err := io.ReadAll(io.LimitReader(res.Body, maxCredentialSize+1))
	switch p := parseProblem(body); {
	case res.StatusCode != http.StatusOK:
		return nil, fmt.Errorf("HTTP status %d%s", res.StatusCode, c.explain(p))
	case err != nil:
		return nil, errors.New(c.redact(err.Error()))
	case len(body) > maxCredentialSize:
		return nil, fmt.Errorf("the response exceeds %d bytes", maxCredentialSize)
	case p.Code != "" && !strings.EqualFold(p.Code, "Success"):
		return nil, fmt.Errorf("the service refused%s", c.explain(p))
	case bytes.HasPrefix(bytes.TrimSpace(body), []byte("null")) && c.name == container: // the SDK would panic
		return nil, c.malformed()
	}
	res.Body = io.NopCloser(bytes.NewReader(body))
	return res, nil
}

func (c *credentialClient) malformed() error {
	switch c.name {
	case webIdentity:
		return errors.New("the response is not STS's XML")
	case instance:
		return errors.New("the response is not an IMDSv2 token, a role or a JSON document of credentials")
	}
	return errors.New("the response is not a JSON document of credentials")
}

// A problem is the content of an error document.
type problem struct{ Code, Message string }

func parseProblem(body []byte) problem {
	var doc struct {
		problem
		Error problem // STS nests it
	}
	if json.Unmarshal(body, &doc.problem) != nil {
		_ = xml.Unmarshal(body, &doc) // any other body has no problem
	}
	return cmp.Or(doc.Error, doc.problem)
}

// explain returns p as a suffix, or "" if it is empty.
func (c *credentialClient) explain(p problem) string {
	if p == (problem{}) {
		return ""
	}
	return fmt.Sprintf(": %.300q", c.redact(strings.Trim(p.Code+": "+p.Message, ": ")))
}

// secretWord matches what could be a token or a telling part of one.
var secretWord = regexp.MustCompile(`[\w+=-]{12,}`)

// redact removes from a server's text what it may have echoed of the token and the URL's path.
func (c *credentialClient) redact(text string) string {
	const mask = "(redacted)"
	if c.token != "" {
		text = strings.ReplaceAll(text, c.token, mask)
	}
	return secretWord.ReplaceAllStringFunc(text, func(word string) string {
		if strings.Contains(c.token, word) || strings.Contains(c.url.RequestURI(), word) {
			return mask
		}
		return word
	})
}
