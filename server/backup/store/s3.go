package store

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

const (
	s3Scheme = "s3://"
	// minPartSize is the minimum part size of a multipart upload; one part at a time is buffered in
	// memory. S3 allows 10,000 parts and some servers require them to be equal in size, so Create
	// picks a size that splits the file into at most about targetParts parts.
	minPartSize = 8 << 20
	targetParts = 4000
	// requestTimeout limits a request, including retries. abortTimeout limits cleanup after a
	// failure.
	requestTimeout = 5 * time.Minute
	abortTimeout   = 2 * time.Second
	maxAttempts    = 4
)

// S3 is a Store under a key prefix in a bucket.
//
// Files are written as multipart uploads, which are invisible until complete. An empty placeholder
// object marks an upload in progress, because some servers list uploads only by exact key.
type S3 struct {
	client       minio.Core
	bucket, path string // path is empty or ends in a slash
}

// NewS3 returns the store at s3://BUCKET/PATH without contacting the server. The endpoint defaults
// to the AWS environment variables, which also supply the region. Credentials come from the
// environment or the AWS credentials file, never from an instance metadata service.
func NewS3(location, endpoint string) (*S3, error) {
	transport, err := minio.DefaultTransport(true) // also handles http://
	if err != nil {
		return nil, fmt.Errorf("cannot create the S3 transport: %w", err)
	}
	return newS3(location, endpoint, transport)
}

func newS3(location, endpoint string, transport http.RoundTripper) (*S3, error) {
	bucket, path, _ := strings.Cut(strings.TrimPrefix(location, s3Scheme), "/")
	if strings.ContainsAny(bucket, ":@") && strings.Contains(location, "@") { // a secret key may contain slashes
		return nil, errors.New("S3 URL must not contain credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	}
	if err := s3utils.CheckValidBucketName(bucket); err != nil {
		return nil, fmt.Errorf("invalid S3 bucket name %q: %w", bucket, err)
	}
	if path = strings.Trim(path, "/"); path != "" {
		path += "/"
	}
	u, err := url.Parse(cmp.Or(endpoint, os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL")))
	if err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Host == "" || u.User != nil || strings.Trim(u.Path, "/") != "" {
		return nil, errors.New("missing or invalid S3 endpoint: set --s3-endpoint or AWS_ENDPOINT_URL to https://HOST[:PORT] or http://HOST[:PORT]")
	}
	keys := credentials.NewChainCredentials([]credentials.Provider{&credentials.EnvAWS{}, fileCredentials{}})
	if found, err := keys.GetWithContext(nil); err != nil || found.AccessKeyID == "" || found.SecretAccessKey == "" {
		return nil, errors.New("missing S3 credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or set AWS_SHARED_CREDENTIALS_FILE to a credentials file")
	}
	client, err := minio.New(u.Host, &minio.Options{
		Creds: keys, Secure: u.Scheme == "https", MaxRetries: maxAttempts, Region: cmp.Or(os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION")),
		Transport: pinnedTransport{next: transport, endpoint: u.Hostname(), bucket: bucket},
	})
	if err != nil {
		return nil, fmt.Errorf("invalid S3 endpoint: %w", err)
	}
	client.SetS3EnableDualstack(strings.Contains(u.Hostname(), ".dualstack."))
	return &S3{minio.Core{Client: client}, bucket, path}, nil
}

// Location implements Store.
func (s *S3) Location(name string) string { return s3Scheme + s.bucket + "/" + s.path + name }

// request runs fn with requestTimeout and adds the file's URL to its error.
func (s *S3) request(ctx context.Context, name string, fn func(ctx context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if err := fn(ctx); err != nil {
		return fmt.Errorf("%s: %w", s.Location(name), err)
	}
	return nil
}

// Create implements Store.
func (s *S3) Create(ctx context.Context, name string, size int64) (File, error) {
	f := &upload{ctx: ctx, s: s, name: name, partSize: int(max(minPartSize, size/targetParts))}
	err := s.request(ctx, name, func(ctx context.Context) error {
		_, err := s.client.PutObject(ctx, s.bucket, s.path+name+Unfinished, bytes.NewReader(nil), 0, checksum(nil), "", minio.PutObjectOptions{DisableContentSha256: true})
		if err == nil {
			f.id, err = s.client.NewMultipartUpload(ctx, s.bucket, s.path+name, minio.PutObjectOptions{ContentType: "application/octet-stream"})
		}
		return err
	})
	if err != nil {
		f.Abort()
		return nil, err
	}
	return f, nil
}

// Put implements Store with a single request.
func (s *S3) Put(ctx context.Context, name string, content []byte) error {
	return s.request(ctx, name, func(ctx context.Context) error {
		_, err := s.client.PutObject(ctx, s.bucket, s.path+name, bytes.NewReader(content), int64(len(content)), checksum(content), "", minio.PutObjectOptions{DisableContentSha256: true})
		return err
	})
}

// Open implements Store.
func (s *S3) Open(ctx context.Context, name string) (io.ReadCloser, int64, error) {
	body, info, _, err := s.client.GetObject(ctx, s.bucket, s.path+name, minio.GetObjectOptions{})
	if minio.ToErrorResponse(err).Code == minio.NoSuchKey {
		err = fs.ErrNotExist
	}
	if err != nil {
		return nil, 0, fmt.Errorf("%s: %w", s.Location(name), err)
	}
	return body, info.Size, nil
}

// Size implements Store.
func (s *S3) Size(ctx context.Context, name string) (size int64, err error) {
	err = s.request(ctx, name, func(ctx context.Context) error {
		for object := range s.client.ListObjectsIter(ctx, s.bucket, minio.ListObjectsOptions{Prefix: s.path + name}) {
			if size = object.Size; object.Err != nil || object.Key == s.path+name {
				return object.Err
			}
		}
		return cmp.Or(ctx.Err(), fs.ErrNotExist)
	})
	return size, err
}

// List implements Store.
func (s *S3) List(ctx context.Context, prefix string) (names []string, err error) {
	err = s.request(ctx, "", func(ctx context.Context) error {
		for object := range s.client.ListObjectsIter(ctx, s.bucket, minio.ListObjectsOptions{Prefix: s.path + prefix}) {
			if object.Err != nil {
				return object.Err
			}
			names = append(names, strings.TrimPrefix(object.Key, s.path))
		}
		return ctx.Err()
	})
	return names, err
}

// Remove implements Store.
func (s *S3) Remove(ctx context.Context, name string) error {
	return s.request(ctx, name, func(ctx context.Context) error {
		if final, unfinished := strings.CutSuffix(name, Unfinished); unfinished {
			err := s.client.RemoveIncompleteUpload(ctx, s.bucket, s.path+final)
			if err != nil && minio.ToErrorResponse(err).Code != minio.NoSuchUpload {
				return err
			}
		}
		return s.client.RemoveObject(ctx, s.bucket, s.path+name, minio.RemoveObjectOptions{})
	})
}

type upload struct {
	ctx      context.Context
	s        *S3
	name, id string
	partSize int
	part     []byte
	sent     []minio.CompletePart
	done     bool
}

func (f *upload) Write(b []byte) (done int, err error) {
	for done < len(b) {
		if len(f.part) == f.partSize {
			if err := f.send(); err != nil {
				return done, err
			}
		}
		if f.part == nil {
			f.part = make([]byte, 0, f.partSize)
		}
		n := min(len(b)-done, f.partSize-len(f.part))
		f.part, done = append(f.part, b[done:done+n]...), done+n
	}
	return done, nil
}

// send uploads the buffered part. The server verifies its MD5, so the signature need not cover the
// payload.
func (f *upload) send() error {
	return f.s.request(f.ctx, f.name, func(ctx context.Context) error {
		number := len(f.sent) + 1
		part, err := f.s.client.PutObjectPart(ctx, f.s.bucket, f.s.path+f.name, f.id, number, bytes.NewReader(f.part), int64(len(f.part)),
			minio.PutObjectPartOptions{Md5Base64: checksum(f.part), DisableContentSha256: true})
		if err == nil {
			f.sent, f.part = append(f.sent, minio.CompletePart{PartNumber: number, ETag: part.ETag}), f.part[:0]
		}
		return err
	})
}

func checksum(b []byte) string {
	sum := md5.Sum(b)
	return base64.StdEncoding.EncodeToString(sum[:])
}

func (f *upload) Commit() error {
	if err := f.send(); err != nil {
		return err
	}
	return f.s.request(f.ctx, f.name, func(ctx context.Context) error {
		if _, err := f.s.client.CompleteMultipartUpload(ctx, f.s.bucket, f.s.path+f.name, f.id, f.sent, minio.PutObjectOptions{}); err != nil {
			return err
		}
		f.done = true
		_ = f.s.client.RemoveObject(ctx, f.s.bucket, f.s.path+f.name+Unfinished, minio.RemoveObjectOptions{}) // the upload is complete regardless
		return nil
	})
}

// Abort keeps the placeholder if the upload cannot be aborted, so that a later cleanup can find it.
func (f *upload) Abort() {
	if f.done {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(f.ctx), abortTimeout)
	defer cancel()
	_ = f.s.Remove(ctx, f.name+Unfinished)
}
