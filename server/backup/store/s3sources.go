package store

import (
	"cmp"
	"context"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/raftkv/raftkv/server/textfile"
)

// The sources of temporary credentials.
const (
	webIdentity = "web-identity"
	container   = "container"
	instance    = "instance"
)

// maxCredentialSize limits a token and a response.
const maxCredentialSize = 64 << 10

// credentialSource asks one service for temporary credentials. Its errors hold no secrets.
type credentialSource struct {
	name      string
	url       *url.URL
	transport http.RoundTripper // used directly, so that redirects are not followed
}

// newCredentialSource validates a source's settings without contacting it. No source has a default address.
func newCredentialSource(name, endpoint string, transport http.RoundTripper) (credentialSource, error) {
	var hint, path string
	switch name {
	case webIdentity:
		if os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE") == "" {
			return credentialSource{}, errors.New("web-identity credentials need AWS_WEB_IDENTITY_TOKEN_FILE")
		}
		endpoint, hint = cmp.Or(endpoint, os.Getenv("AWS_ENDPOINT_URL_STS")), "or AWS_ENDPOINT_URL_STS, on AWS to https://sts.REGION.amazonaws.com"
	case container:
		if path = os.Getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"); path == "" {
			endpoint = cmp.Or(endpoint, os.Getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI"))
		} else if path[0] != '/' {
			return credentialSource{}, errors.New("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI must start with a slash")
		}
		hint = "to http://169.254.170.2 on ECS; EKS Pod Identity sets AWS_CONTAINER_CREDENTIALS_FULL_URI instead"
	case instance:
		if strings.EqualFold(os.Getenv("AWS_EC2_METADATA_DISABLED"), "true") {
			return credentialSource{}, errors.New("instance credentials cannot be combined with AWS_EC2_METADATA_DISABLED")
		}
		endpoint, hint = cmp.Or(endpoint, os.Getenv("AWS_EC2_METADATA_SERVICE_ENDPOINT")), "or AWS_EC2_METADATA_SERVICE_ENDPOINT, on EC2 to http://169.254.169.254"
	default:
		return credentialSource{}, fmt.Errorf("unknown source of S3 credentials %q: use static, web-identity, container or instance", name)
	}
	if path != "" {
		endpoint = strings.TrimRight(endpoint, "/") + path
	}
	u, err := url.Parse(endpoint)
	if err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Hostname() == "" || u.User != nil {
		return credentialSource{}, fmt.Errorf("missing or invalid endpoint for %s credentials: set --s3-credentials-endpoint %s", name, hint)
	}
	if name != webIdentity && u.Scheme == "http" && !isLocalHost(u.Hostname()) {
		return credentialSource{}, fmt.Errorf("the endpoint for %s credentials needs https://, because %s is not a loopback or link-local address", name, u.Hostname())
	}
	return credentialSource{name, u, transport}, nil
}

// awsLocalPrefix holds the IPv6 addresses of the instance metadata service and the Pod Identity agent.
var awsLocalPrefix = netip.MustParsePrefix("fd00:ec2::/32")

func isLocalHost(host string) bool {
	ip, _ := netip.ParseAddr(host)
	return host == "localhost" || ip.IsLoopback() || ip.IsLinkLocalUnicast() || awsLocalPrefix.Contains(ip)
}

// String omits the URL's path, which on ECS is all that protects the credentials.
func (s credentialSource) String() string {
	return fmt.Sprintf("%s://%s (%s)", s.url.Scheme, s.url.Host, s.name)
}

func (s credentialSource) fetch(ctx context.Context) (credentials.Value, error) {
	switch s.name {
	case webIdentity:
		return s.assumeRole(ctx)
	case container:
		return s.askContainerAgent(ctx)
	}
	return s.askInstance(ctx)
}

// assumeRole calls AssumeRoleWithWebIdentity. The role is optional, because some servers derive it from the token.
func (s credentialSource) assumeRole(ctx context.Context) (credentials.Value, error) {
	token, err := readToken(os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE"))
	if err != nil {
		return credentials.Value{}, err
	}
	form := url.Values{"Action": {"AssumeRoleWithWebIdentity"}, "Version": {credentials.STSVersion}, "WebIdentityToken": {token}}
	if role := os.Getenv("AWS_ROLE_ARN"); role != "" {
		form.Set("RoleArn", role)
		form.Set("RoleSessionName", cmp.Or(os.Getenv("AWS_ROLE_SESSION_NAME"), "raftkv"))
	}
	header := http.Header{"Content-Type": {"application/x-www-form-urlencoded"}}
	body, err := s.call(ctx, credentialRequest{method: http.MethodPost, url: s.url, header: header, form: form, token: token})
	if err != nil {
		return credentials.Value{}, err
	}
	var response struct {
		Result credentials.WebIdentityResult `xml:"AssumeRoleWithWebIdentityResult"`
	}
	if xml.Unmarshal(body, &response) != nil { // the error could quote a secret
		return credentials.Value{}, errors.New("the response is not STS's XML")
	}
	c := response.Result.Credentials
	return credentials.Value{AccessKeyID: c.AccessKey, SecretAccessKey: c.SecretKey, SessionToken: c.SessionToken, Expiration: c.Expiration}, nil
}

// askContainerAgent serves both ECS and EKS Pod Identity.
func (s credentialSource) askContainerAgent(ctx context.Context) (_ credentials.Value, err error) {
	token, header := os.Getenv("AWS_CONTAINER_AUTHORIZATION_TOKEN"), http.Header{}
	if file := os.Getenv("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"); file != "" {
		if token, err = readToken(file); err != nil {
			return credentials.Value{}, err
		}
	}
	if token != "" {
		header.Set("Authorization", token)
	}
	return s.getRoleCredentials(ctx, credentialRequest{url: s.url, header: header, token: token})
}

// askInstance speaks only IMDSv2.
func (s credentialSource) askInstance(ctx context.Context) (credentials.Value, error) {
	header := http.Header{}
	header.Set(credentials.TokenRequestTTLHeader, "60")
	body, err := s.call(ctx, credentialRequest{method: http.MethodPut, url: s.at(credentials.TokenPath), header: header})
	if err != nil {
		return credentials.Value{}, fmt.Errorf("no IMDSv2 token (in a container, the instance's hop limit must be at least 2): %w", err)
	}
	token := strings.TrimSpace(string(body))
	if token == "" {
		return credentials.Value{}, errors.New("the IMDSv2 token is empty")
	}
	get := credentialRequest{url: s.at(credentials.DefaultIAMSecurityCredsPath), header: http.Header{}, token: token}
	get.header.Set(credentials.TokenRequestHeader, token)
	if body, err = s.call(ctx, get); err != nil {
		return credentials.Value{}, fmt.Errorf("cannot find the instance's role: %w", err)
	}
	roles := strings.Fields(string(body))
	if len(roles) == 0 {
		return credentials.Value{}, errors.New("the instance has no role")
	}
	get.url.Path += roles[0]
	return s.getRoleCredentials(ctx, get)
}

func (s credentialSource) at(path string) *url.URL {
	return &url.URL{Scheme: s.url.Scheme, Host: s.url.Host, Path: strings.TrimRight(s.url.Path, "/") + path}
}

// getRoleCredentials reads the JSON document that container agents and the instance metadata service share.
func (s credentialSource) getRoleCredentials(ctx context.Context, r credentialRequest) (credentials.Value, error) {
	body, err := s.call(ctx, r)
	if err != nil {
		return credentials.Value{}, err
	}
	var c struct {
		Code, AccessKeyID, SecretAccessKey, Token string
		Expiration                                time.Time
	}
	if json.Unmarshal(body, &c) != nil { // the error could quote a secret
		return credentials.Value{}, errors.New("the response is not a JSON document of credentials")
	}
	if c.Code != "" && c.Code != "Success" {
		return credentials.Value{}, fmt.Errorf("the service refused%s", s.explain(body, r.token))
	}
	return credentials.Value{AccessKeyID: c.AccessKeyID, SecretAccessKey: c.SecretAccessKey, SessionToken: c.Token, Expiration: c.Expiration}, nil
}

type credentialRequest struct {
	method string // "" means GET
	url    *url.URL
	header http.Header
	form   url.Values
	token  string // the secret in header or form
}

// call returns the body of a successful response.
func (s credentialSource) call(ctx context.Context, r credentialRequest) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, r.method, r.url.String(), strings.NewReader(r.form.Encode()))
	if err != nil {
		return nil, errors.New("invalid URL")
	}
	req.Header = r.header
	res, err := s.transport.RoundTrip(req)
	if err != nil {
		return nil, errors.New(s.redact(err.Error(), r.token))
	}
	defer res.Body.Close()
	body, err := io.ReadAll(io.LimitReader(res.Body, maxCredentialSize+1))
	switch {
	case res.StatusCode != http.StatusOK:
		return nil, fmt.Errorf("HTTP status %d%s", res.StatusCode, s.explain(body, r.token))
	case len(body) > maxCredentialSize:
		return nil, fmt.Errorf("the response exceeds %d bytes", maxCredentialSize)
	}
	return body, err
}

// explain returns the code and message of an error document as a suffix, or "" for any other body.
func (s credentialSource) explain(body []byte, token string) string {
	type problem struct{ Code, Message string }
	var doc struct {
		problem
		Error problem // STS nests it
	}
	if json.Unmarshal(body, &doc.problem) != nil {
		_ = xml.Unmarshal(body, &doc)
	}
	p := cmp.Or(doc.Error, doc.problem)
	if p == (problem{}) {
		return ""
	}
	return fmt.Sprintf(": %.300q", s.redact(strings.Trim(p.Code+": "+p.Message, ": "), token))
}

// secretWord matches what could be a token or a telling part of one.
var secretWord = regexp.MustCompile(`[\w+=-]{12,}`)

// redact removes from a server's text what it may have echoed of the token and the URL's path.
func (s credentialSource) redact(text, token string) string {
	const mask = "(redacted)"
	if token != "" {
		text = strings.ReplaceAll(text, token, mask)
	}
	return secretWord.ReplaceAllStringFunc(text, func(word string) string {
		if strings.Contains(token, word) || strings.Contains(s.url.RequestURI(), word) {
			return mask
		}
		return word
	})
}

// readToken is called for each attempt, because the platform replaces the file before the token expires.
func readToken(path string) (string, error) {
	text, err := textfile.Read(path)
	token := strings.TrimSpace(string(text))
	switch {
	case err != nil:
		return "", fmt.Errorf("cannot read the token in %s: %w", path, err)
	case token == "" || len(token) > maxCredentialSize:
		return "", fmt.Errorf("the token in %s must have between 1 and %d bytes", path, maxCredentialSize)
	}
	return token, nil
}
