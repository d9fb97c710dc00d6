package store

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"gopkg.in/ini.v1"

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
		keys, err = readProfile()
	}
	if err != nil || keys.AccessKeyID == "" || keys.SecretAccessKey == "" {
		return credentials.Value{}, errNoKeys // a parser's error could quote a key
	}
	return keys, nil
}

func (k staticKeys) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return k.Retrieve()
}

// IsExpired makes each request read the file again, so that keys can be rotated.
func (staticKeys) IsExpired() bool { return true }

// readProfile returns the keys of a profile in the AWS credentials file. minio-go's own provider would
// also run credential_process and call the SSO portal.
func readProfile() (credentials.Value, error) {
	path := os.Getenv("AWS_SHARED_CREDENTIALS_FILE")
	if path == "" {
		home, err := os.UserHomeDir()
		if err != nil {
			return credentials.Value{}, err
		}
		path = filepath.Join(home, ".aws", "credentials")
	}
	text, err := textfile.Read(path)
	if err != nil {
		return credentials.Value{}, err
	}
	file, err := ini.Load(text)
	if err != nil {
		return credentials.Value{}, err
	}
	profile := file.Section(cmp.Or(os.Getenv("AWS_PROFILE"), "default"))
	return credentials.Value{
		AccessKeyID:     profile.Key("aws_access_key_id").String(),
		SecretAccessKey: profile.Key("aws_secret_access_key").String(),
		SessionToken:    profile.Key("aws_session_token").String(),
		SignerType:      credentials.SignatureV4,
	}, nil
}
