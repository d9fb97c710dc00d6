package store

import (
	"cmp"
	"os"
	"path/filepath"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"gopkg.in/ini.v1"

	"github.com/raftkv/raftkv/server/textfile"
)

// fileCredentials provides the static keys of a profile in the AWS credentials file. minio-go's own
// provider would also run credential_process and call the SSO portal.
type fileCredentials struct{}

func (fileCredentials) Retrieve() (credentials.Value, error) {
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

func (k fileCredentials) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return k.Retrieve()
}

// IsExpired makes each request read the file again, so that keys can be rotated.
func (fileCredentials) IsExpired() bool { return true }
