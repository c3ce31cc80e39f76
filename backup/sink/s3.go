package sink

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"path"
	"strings"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/supervisord/supervisord/backup"
)

// S3 is a bucket, or a prefix within a bucket.
type S3 struct {
	client *s3.Client
	bucket string
	prefix string
	// part is the size of every part of an upload except the last.
	part       int
	retryDelay time.Duration
	transport  *http.Transport
	sent       atomic.Int64
}

// S3Options specifies a bucket and the credentials to access it.
type S3Options struct {
	// URL is s3://BUCKET or s3://BUCKET/PREFIX.
	URL string
	// Endpoint is the server's URL, or empty for AWS. Region defaults to
	// "us-east-1".
	Endpoint, Region string
	Credentials      Credentials
	// VirtualHosted puts the bucket in Endpoint's host name instead of the path.
	VirtualHosted bool
	// InstanceRoleEndpoint is the URL of an EC2 instance metadata service. If it is
	// set, the instance's role is used instead of Credentials. It has no default.
	InstanceRoleEndpoint string
	// ExpectedSize is the expected size of an upload in bytes, or 0 if unknown.
	// Uploads can be 8 times as large, and never less than 48 GiB.
	ExpectedSize int64
}

// Limits of multipart uploads. R2 also requires all parts but the last to have
// the same size, so the size is chosen before the upload starts.
const (
	minPartSize     = 5 << 20
	defaultPartSize = 16 << 20
	maxPartSize     = 1 << 30
	maxParts        = 10_000
)

// partSizeFor returns a part size that leaves room for 8 times the expected size.
// One part is held in memory.
func partSizeFor(expected int64) int {
	if expected <= 0 {
		return defaultPartSize
	}
	const mib = 1 << 20
	return int(min(max((expected/(maxParts/8)/mib+1)*mib, minPartSize), maxPartSize))
}

// ParseS3 splits s3://BUCKET/PREFIX into its bucket and prefix.
func ParseS3(url string) (bucket, prefix string, err error) {
	rest, ok := strings.CutPrefix(url, "s3://")
	bucket, prefix, _ = strings.Cut(rest, "/")
	prefix = strings.Trim(prefix, "/")
	if !ok || bucket == "" || strings.ContainsAny(rest, "?#@ ") || prefix != path.Clean("/" + prefix)[1:] {
		if shown := Redact(url); shown != url {
			return "", "", fmt.Errorf("%q: the URL must not contain credentials; set x-supervisor.backup.s3.credentials_file instead", shown)
		}
		return "", "", fmt.Errorf("%q: expected s3://BUCKET or s3://BUCKET/PREFIX", url)
	}
	return bucket, prefix, nil
}

// Redact removes possible secrets from a target URL: everything between the
// scheme and the last @, and the query.
func Redact(target string) string {
	scheme, rest, ok := strings.Cut(target, "://")
	if !ok {
		return target
	}
	if at := strings.LastIndex(rest, "@"); at >= 0 {
		rest = "…" + rest[at:]
	}
	if path, _, found := strings.Cut(rest, "?"); found {
		rest = path + "?…"
	}
	return scheme + "://" + rest
}

// NewS3 creates a client. It makes no requests.
func NewS3(o S3Options) (*S3, error) {
	bucket, prefix, err := ParseS3(o.URL)
	if err != nil {
		return nil, err
	}
	s := &S3{bucket: bucket, prefix: prefix, part: partSizeFor(o.ExpectedSize), retryDelay: firstRetryDelay}
	if err := s.connect(o); err != nil {
		return nil, err
	}
	return s, nil
}

// Sent returns the number of bytes uploaded so far, including retries. It lets
// backup.WithStallLimit distinguish a slow upload from a stalled one.
func (s *S3) Sent() int64 { return s.sent.Load() }

// contentMD5 returns the Content-MD5 header, which Object Lock requires.
func contentMD5(data []byte) *string {
	sum := md5.Sum(data)
	return aws.String(base64.StdEncoding.EncodeToString(sum[:]))
}

func (s *S3) String() string { return "s3://" + path.Join(s.bucket, s.prefix) }

func (s *S3) key(name string) *string { return aws.String(path.Join(s.prefix, name)) }

// Create implements backup.Target with a multipart upload, which becomes an
// object only when completed.
func (s *S3) Create(ctx context.Context, name string) (backup.Upload, error) {
	made, err := s.client.CreateMultipartUpload(ctx, &s3.CreateMultipartUploadInput{Bucket: &s.bucket, Key: s.key(name)})
	if err != nil {
		return nil, wrapNotExist(err)
	}
	return &upload{s: s, key: s.key(name), id: made.UploadId, size: s.part}, nil
}

// upload is a multipart upload in progress. Parts are sent sequentially,
// because the dump is the bottleneck.
type upload struct {
	s     *S3
	key   *string
	id    *string
	size  int
	total int64
	part  bytes.Buffer
	parts []types.CompletedPart
	ended bool
}

func (u *upload) Append(ctx context.Context, p []byte) error {
	if u.part.Len()+len(p) > 1<<20 {
		// Small archives do not need a buffer for a full part.
		u.part.Grow(u.size - u.part.Len())
	}
	for len(p) > 0 {
		room := min(u.size-u.part.Len(), len(p))
		u.part.Write(p[:room])
		p = p[room:]
		if u.part.Len() == u.size {
			if err := u.flush(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

func (u *upload) flush(ctx context.Context) error {
	if len(u.parts) == maxParts {
		return fmt.Errorf("the archive exceeds %d parts of %d MiB, the limit for one upload", maxParts, u.size>>20)
	}
	number := aws.Int32(int32(len(u.parts) + 1))
	done, err := u.s.client.UploadPart(ctx, &s3.UploadPartInput{
		Bucket: &u.s.bucket, Key: u.key, UploadId: u.id, PartNumber: number, Body: bytes.NewReader(u.part.Bytes()),
		ContentMD5: contentMD5(u.part.Bytes()),
	})
	if err != nil {
		return wrapNotExist(err)
	}
	u.parts = append(u.parts, types.CompletedPart{ETag: done.ETag, PartNumber: number})
	u.total += int64(u.part.Len())
	u.part.Reset()
	return nil
}

func (u *upload) Commit(ctx context.Context) error {
	if u.part.Len() == 0 && len(u.parts) == 0 {
		// Servers reject empty parts.
		name := strings.TrimPrefix(strings.TrimPrefix(*u.key, u.s.prefix), "/")
		return errors.Join(u.Abort(ctx), u.s.Put(ctx, name, nil))
	}
	if u.part.Len() > 0 {
		if err := u.flush(ctx); err != nil {
			return err
		}
	}
	_, err := u.s.client.CompleteMultipartUpload(ctx, &s3.CompleteMultipartUploadInput{
		Bucket: &u.s.bucket, Key: u.key, UploadId: u.id,
		MultipartUpload: &types.CompletedMultipartUpload{Parts: u.parts},
	})
	if noUpload(err) {
		// An earlier attempt may have succeeded although its response was lost.
		head, failed := u.s.client.HeadObject(ctx, &s3.HeadObjectInput{Bucket: &u.s.bucket, Key: u.key})
		if failed == nil && aws.ToInt64(head.ContentLength) == u.total {
			err = nil
		}
	}
	if err != nil {
		return wrapNotExist(err)
	}
	u.ended = true
	return nil
}

func (u *upload) Abort(ctx context.Context) error {
	if u.ended {
		return nil
	}
	u.ended = true
	u.part = bytes.Buffer{}
	return u.s.abort(ctx, u.key, u.id)
}

func (s *S3) abort(ctx context.Context, key, id *string) error {
	_, err := s.client.AbortMultipartUpload(ctx, &s3.AbortMultipartUploadInput{Bucket: &s.bucket, Key: key, UploadId: id})
	if noUpload(err) {
		return nil
	}
	return wrapNotExist(err)
}

// noUpload reports whether err means that the upload does not exist. Some
// servers also return it for an empty list.
func noUpload(err error) bool { return codeOf(err) == "NoSuchUpload" }

// Put implements backup.Target.
func (s *S3) Put(ctx context.Context, name string, data []byte) error {
	_, err := s.client.PutObject(ctx, &s3.PutObjectInput{Bucket: &s.bucket, Key: s.key(name), Body: bytes.NewReader(data), ContentMD5: contentMD5(data)})
	return wrapNotExist(err)
}

// Open implements backup.Target.
func (s *S3) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	got, err := s.client.GetObject(ctx, &s3.GetObjectInput{Bucket: &s.bucket, Key: s.key(name)})
	if err != nil {
		return nil, wrapNotExist(err)
	}
	return &download{body: got.Body, reopen: func(offset int64) (io.ReadCloser, error) {
		rest, err := s.client.GetObject(ctx, &s3.GetObjectInput{
			Bucket: &s.bucket, Key: s.key(name), IfMatch: got.ETag, Range: aws.String(fmt.Sprintf("bytes=%d-", offset)),
		})
		if err != nil {
			return nil, err
		}
		if !strings.HasPrefix(aws.ToString(rest.ContentRange), fmt.Sprintf("bytes %d-", offset)) {
			return nil, errors.Join(errors.New("the store does not support range requests"), rest.Body.Close())
		}
		return rest.Body, nil
	}}, nil
}

// Names implements backup.Target. The store selects the names, which is faster in a large directory.
func (s *S3) Names(ctx context.Context, dir, start string) ([]string, error) {
	names, _, err := s.list(ctx, dir, start)
	return names, err
}

// Dirs returns the base names of the directories directly in dir. The root is ".".
func (s *S3) Dirs(ctx context.Context, dir string) ([]string, error) {
	_, dirs, err := s.list(ctx, dir, "")
	return dirs, err
}

// list returns the objects and the directories directly in dir whose names begin with start.
func (s *S3) list(ctx context.Context, dir, start string) (names, dirs []string, err error) {
	prefix := strings.TrimPrefix(*s.key(dir)+"/", "./")
	pages := s3.NewListObjectsV2Paginator(s.client, &s3.ListObjectsV2Input{Bucket: &s.bucket, Prefix: aws.String(prefix + start), Delimiter: aws.String("/")})
	for pages.HasMorePages() {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return nil, nil, wrapNotExist(err)
		}
		for _, o := range page.Contents {
			if name := strings.TrimPrefix(aws.ToString(o.Key), prefix); name != "" {
				names = append(names, name)
			}
		}
		for _, p := range page.CommonPrefixes {
			if name := strings.TrimSuffix(strings.TrimPrefix(aws.ToString(p.Prefix), prefix), "/"); name != "" {
				dirs = append(dirs, name)
			}
		}
	}
	return names, dirs, nil
}

// Remove implements backup.Target. It also aborts incomplete uploads with
// exactly this name.
func (s *S3) Remove(ctx context.Context, name string) error {
	key := s.key(name)
	if _, err := s.client.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &s.bucket, Key: key}); err != nil {
		// Google Cloud Storage reports a missing object; S3 does not.
		if codeOf(err) != "NoSuchKey" {
			return wrapNotExist(err)
		}
	}
	pages := s3.NewListMultipartUploadsPaginator(s.client, &s3.ListMultipartUploadsInput{Bucket: &s.bucket, Prefix: key})
	for pages.HasMorePages() {
		page, err := pages.NextPage(ctx)
		// Listing uploads is an optional permission. Without it, the bucket's
		// lifecycle rule has to remove the parts that a crash leaves.
		if status := statusOf(err); noUpload(err) || status == http.StatusForbidden || status == http.StatusNotImplemented {
			return nil
		}
		if err != nil {
			return wrapNotExist(err)
		}
		for _, u := range page.Uploads {
			if aws.ToString(u.Key) != *key {
				continue
			}
			if err := s.abort(ctx, key, u.UploadId); err != nil {
				return err
			}
		}
	}
	return nil
}

// wrapNotExist wraps a missing-key error with fs.ErrNotExist.
func wrapNotExist(err error) error {
	if err == nil {
		return nil
	}
	if codeOf(err) == "NoSuchKey" {
		return fmt.Errorf("%w: %w", fs.ErrNotExist, err)
	}
	return err
}
