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
	// leastPart is the size of an upload's parts, one of which is in memory. S3 takes 10,000 parts,
	// and some servers want them all of one size. So they are larger for a file of more than
	// plannedParts of them.
	leastPart    = 8 << 20
	plannedParts = 4000
	// requestTime limits a request, with its repetitions, and abortTime the tidying after a failure.
	requestTime = 5 * time.Minute
	abortTime   = 2 * time.Second
	tries       = 4
)

// S3 is a path in a bucket.
//
// A file is a multipart upload, which nobody sees until it is complete. An empty object stands for
// it meanwhile, because some servers list uploads only by their exact names.
type S3 struct {
	client       minio.Core
	bucket, path string // path is empty, or ends with a slash
}

// NewS3 returns the store at s3://BUCKET/PATH of the server at an endpoint; it asks nobody yet.
// Without an endpoint it takes that of AWS's environment variables. Region and keys come from those
// too, or the keys from AWS's credentials file. No service for a machine's metadata is asked.
func NewS3(place, endpoint string) (*S3, error) {
	transport, err := minio.DefaultTransport(true) // it serves http:// as well
	if err != nil {
		return nil, fmt.Errorf("the transport for S3: %w", err)
	}
	return newS3(place, endpoint, transport)
}

func newS3(place, endpoint string, transport http.RoundTripper) (*S3, error) {
	bucket, path, _ := strings.Cut(strings.TrimPrefix(place, s3Scheme), "/")
	if strings.ContainsAny(bucket, ":@") && strings.Contains(place, "@") { // a secret key may have slashes
		return nil, errors.New("keys do not belong into an s3:// URL: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	}
	if err := s3utils.CheckValidBucketName(bucket); err != nil {
		return nil, fmt.Errorf("%q cannot name a bucket: %w", bucket, err)
	}
	if path = strings.Trim(path, "/"); path != "" {
		path += "/"
	}
	u, err := url.Parse(cmp.Or(endpoint, os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL")))
	if err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Host == "" || u.User != nil || strings.Trim(u.Path, "/") != "" {
		return nil, errors.New("s3:// needs its server as https://HOST[:PORT] or http://HOST[:PORT], in --s3-endpoint or AWS_ENDPOINT_URL")
	}
	keys := credentials.NewChainCredentials([]credentials.Provider{&credentials.EnvAWS{}, fileKeys{}})
	if found, err := keys.GetWithContext(nil); err != nil || found.AccessKeyID == "" || found.SecretAccessKey == "" {
		return nil, errors.New("s3:// needs keys: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or name a credentials file in AWS_SHARED_CREDENTIALS_FILE")
	}
	client, err := minio.New(u.Host, &minio.Options{
		Creds: keys, Secure: u.Scheme == "https", MaxRetries: tries, Region: cmp.Or(os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION")),
		Transport: pinnedTransport{next: transport, endpoint: u.Hostname(), bucket: bucket},
	})
	if err != nil {
		return nil, fmt.Errorf("the endpoint of S3: %w", err)
	}
	client.SetS3EnableDualstack(strings.Contains(u.Hostname(), ".dualstack."))
	return &S3{minio.Core{Client: client}, bucket, path}, nil
}

// Where implements Store.
func (s *S3) Where(name string) string { return s3Scheme + s.bucket + "/" + s.path + name }

// request runs fn within requestTime, and names the file in its error.
func (s *S3) request(ctx context.Context, name string, fn func(ctx context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	if err := fn(ctx); err != nil {
		return fmt.Errorf("%s: %w", s.Where(name), err)
	}
	return nil
}

// Create implements Store.
func (s *S3) Create(ctx context.Context, name string, size int64) (File, error) {
	f := &upload{ctx: ctx, s: s, name: name, partSize: int(max(leastPart, size/plannedParts))}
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

// Open implements Store.
func (s *S3) Open(ctx context.Context, name string) (io.ReadCloser, int64, error) {
	body, info, _, err := s.client.GetObject(ctx, s.bucket, s.path+name, minio.GetObjectOptions{})
	if err != nil {
		return nil, 0, fmt.Errorf("%s: %w", s.Where(name), err)
	}
	return body, info.Size, nil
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
		if whole, unfinished := strings.CutSuffix(name, Unfinished); unfinished {
			err := s.client.RemoveIncompleteUpload(ctx, s.bucket, s.path+whole)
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

// send sends the part. The server checks it by its checksum, so the request's signature need not.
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
		_ = f.s.client.RemoveObject(ctx, f.s.bucket, f.s.path+f.name+Unfinished, minio.RemoveObjectOptions{}) // the file is whole all the same
		return nil
	})
}

// Abort leaves the empty object if the upload may be left, so that somebody can find it.
func (f *upload) Abort() {
	if f.done {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(f.ctx), abortTime)
	defer cancel()
	_ = f.s.Remove(ctx, f.name+Unfinished)
}
