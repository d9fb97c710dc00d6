package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
	"github.com/aws/aws-sdk-go-v2/credentials/endpointcreds"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"
	"github.com/aws/aws-sdk-go-v2/service/sts"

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

// fetch asks the source once, through the provider of AWS's SDK. The SDK's default chain, default endpoints and shared
// configuration are never used.
func (s credentialSource) fetch(ctx context.Context) (_ aws.Credentials, err error) {
	client := &credentialClient{credentialSource: s}
	if client.token, err = s.token(); err != nil {
		return aws.Credentials{}, err
	}
	keys, err := client.provider().Retrieve(ctx)
	if err != nil {
		return aws.Credentials{}, cmp.Or(client.err, ctx.Err(), client.malformed())
	}
	return keys, nil
}

// token returns the secret that proves the node's identity to the source, if it needs one.
func (s credentialSource) token() (string, error) {
	switch file := os.Getenv("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"); {
	case s.name == webIdentity:
		return readToken(os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE"))
	case s.name != container:
		return "", nil
	case file != "":
		return readToken(file)
	}
	return os.Getenv("AWS_CONTAINER_AUTHORIZATION_TOKEN"), nil
}

// provider returns the SDK's provider for the source. It does not retry, because the refresher does.
func (c *credentialClient) provider() aws.CredentialsProvider {
	endpoint := c.url.String()
	switch c.name {
	case webIdentity: // the role is optional, because some servers derive it from the token
		service := sts.New(sts.Options{BaseEndpoint: &endpoint, Region: "unused", HTTPClient: c, Retryer: aws.NopRetryer{}})
		return stscreds.NewWebIdentityRoleProvider(service, os.Getenv("AWS_ROLE_ARN"), c, func(o *stscreds.WebIdentityRoleOptions) {
			o.RoleSessionName = cmp.Or(os.Getenv("AWS_ROLE_SESSION_NAME"), "raftkv")
		})
	case container:
		return endpointcreds.New(endpoint, func(o *endpointcreds.Options) {
			o.HTTPClient, o.Retryer, o.AuthorizationToken = c, aws.NopRetryer{}, c.token
		})
	}
	return ec2rolecreds.New(func(o *ec2rolecreds.Options) {
		o.Client = imds.New(imds.Options{Endpoint: endpoint, HTTPClient: c, Retryer: aws.NopRetryer{}, EnableFallback: aws.FalseTernary})
	})
}

// GetIdentityToken implements stscreds.IdentityTokenRetriever.
func (c *credentialClient) GetIdentityToken() ([]byte, error) { return []byte(c.token), nil }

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
