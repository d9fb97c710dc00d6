package store

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/raftkv/raftkv/cluster/sys/uring"
	"github.com/raftkv/raftkv/server/textfile"
)

var errNoKeys = errors.New("missing S3 credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, " +
	"set AWS_SHARED_CREDENTIALS_FILE to a credentials file, or choose a role with --s3-credentials")

// staticKeys provides the keys in the environment, or else those in the AWS credentials file. minio-go's
// Chain would continue anonymously if they disappear.
type staticKeys struct{}

func (staticKeys) Retrieve() (credentials.Value, error) {
	keys, err := new(credentials.EnvAWS).RetrieveWithCredContext(nil)
	if keys.AccessKeyID == "" && keys.SecretAccessKey == "" {
		return readProfile()
	}
	if err != nil || keys.AccessKeyID == "" || keys.SecretAccessKey == "" {
		return credentials.Value{}, errNoKeys
	}
	return keys, nil
}

func (k staticKeys) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return k.Retrieve()
}

// IsExpired makes each request read the file again, so that keys can be rotated.
func (staticKeys) IsExpired() bool { return true }

// readProfile returns the keys of a profile in the AWS credentials file. It uses only the SDK's parser, which contacts
// nothing. The providers of the SDK and of minio-go would also run credential_process and call the SSO portal.
func readProfile() (credentials.Value, error) {
	path := cmp.Or(os.Getenv("AWS_SHARED_CREDENTIALS_FILE"), config.DefaultSharedCredentialsFilename())
	name := cmp.Or(os.Getenv("AWS_PROFILE"), config.DefaultSharedConfigProfile)
	raw, err := uring.Isolated(func() ([]byte, error) { return os.ReadFile(path) })
	if err != nil {
		// err is not wrapped: callers would take fs.ErrNotExist to mean that an object is missing.
		return credentials.Value{}, fmt.Errorf("%w (%v)", errNoKeys, err)
	}
	keys, err := parseProfile(path, name, raw)
	if err != nil || !keys.HasKeys() { // err is not reported, because it could quote a secret key
		return credentials.Value{}, fmt.Errorf("%w (%s has no valid profile %q with both keys)", errNoKeys, path, name)
	}
	return credentials.Value{
		AccessKeyID: keys.AccessKeyID, SecretAccessKey: keys.SecretAccessKey, SessionToken: keys.SessionToken, SignerType: credentials.SignatureV4,
	}, nil
}

// parseProfile parses the file at path, whose content is raw. The SDK takes only a path, and knows neither byte-order marks
// nor UTF-16. The decoded text of such a file therefore goes through a pipe, which keeps the keys off the disk.
func parseProfile(path, name string, raw []byte) (aws.Credentials, error) {
	if text := textfile.Decode(raw); !bytes.Equal(text, raw) {
		r, w, err := os.Pipe()
		if err != nil {
			return aws.Credentials{}, err
		}
		defer r.Close()
		go func() {
			_, _ = w.Write(text) // fails only if the parser has given up
			w.Close()
		}()
		path = fmt.Sprint("/dev/fd/", r.Fd())
	}
	return uring.Isolated(func() (aws.Credentials, error) {
		profile, err := config.LoadSharedConfigProfile(context.Background(), name, func(o *config.LoadSharedConfigOptions) {
			o.CredentialsFiles, o.ConfigFiles = []string{path}, []string{} // nil would select the default file
		})
		return profile.Credentials, err
	})
}
