package sink

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/ratelimit"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
)

// connect creates s.client with settings that all supported stores accept.
func (s *S3) connect(o S3Options) error {
	provider, err := credentialsProvider(o)
	if err != nil {
		return err
	}
	s.transport = &http.Transport{
		Proxy:               http.ProxyFromEnvironment,
		DialContext:         (&net.Dialer{Timeout: 30 * time.Second}).DialContext,
		TLSHandshakeTimeout: 30 * time.Second,
		IdleConnTimeout:     30 * time.Second,
	}
	options := s3.Options{
		Region:       cmp.Or(o.Region, "us-east-1"),
		Credentials:  provider,
		HTTPClient:   countingClient{s.transport, &s.sent},
		HTTPSignerV4: portableSigner{v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true })},
		Retryer: retry.NewStandard(func(o *retry.StandardOptions) {
			o.MaxAttempts = throttledAttempts
			o.RateLimiter = ratelimit.None
			o.Backoff = retry.BackoffDelayerFunc(s.backoff)
			o.Retryables = append(o.Retryables, retry.RetryableHTTPStatusCode{Codes: map[int]struct{}{http.StatusTooManyRequests: {}}})
		}),
		// Several stores reject x-amz-checksum headers. All accept Content-MD5.
		RequestChecksumCalculation: aws.RequestChecksumCalculationWhenRequired,
		ResponseChecksumValidation: aws.ResponseChecksumValidationWhenRequired,
	}
	if o.Endpoint != "" {
		options.BaseEndpoint = aws.String(o.Endpoint)
		options.UsePathStyle = !o.VirtualHosted
	}
	s.client = s3.New(options)
	return nil
}

// credentialsProvider never falls back to the SDK's default chain, so a metadata
// service is contacted only at an address that the operator has configured.
func credentialsProvider(o S3Options) (aws.CredentialsProvider, error) {
	if o.InstanceRoleEndpoint == "" {
		if o.Credentials.AccessKey == "" {
			return nil, errors.New("no S3 credentials are configured")
		}
		return credentials.NewStaticCredentialsProvider(o.Credentials.AccessKey, o.Credentials.SecretKey, o.Credentials.SessionToken), nil
	}
	metadata := imds.New(imds.Options{
		Endpoint:       o.InstanceRoleEndpoint,
		EnableFallback: aws.FalseTernary, // IMDSv2 only
		HTTPClient: &http.Client{
			Transport:     &http.Transport{DisableKeepAlives: true}, // no proxy
			Timeout:       10 * time.Second,
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
		DisableDefaultTimeout: true,
	})
	role := ec2rolecreds.New(func(o *ec2rolecreds.Options) { o.Client = metadata })
	return aws.NewCredentialsCache(role, func(o *aws.CredentialsCacheOptions) { o.ExpiryWindow = 5 * time.Minute }), nil
}

// Throttled requests are retried for about a minute, others for a few seconds.
const (
	firstRetryDelay   = 250 * time.Millisecond
	otherAttempts     = 4
	throttledAttempts = 10
)

// backoff returns the delay after a failed attempt, or err to stop retrying.
func (s *S3) backoff(attempt int, err error) (time.Duration, error) {
	status := statusOf(err)
	if attempt >= otherAttempts && status != http.StatusServiceUnavailable && status != http.StatusTooManyRequests {
		return 0, err
	}
	return ctxtime.Backoff(max(attempt, 1), s.retryDelay, 64*s.retryDelay), nil
}

// statusOf returns the HTTP status of a failed request, or 0.
func statusOf(err error) int {
	if r, ok := errors.AsType[*smithyhttp.ResponseError](err); ok {
		return r.HTTPStatusCode()
	}
	return 0
}

// codeOf returns the S3 error code of a failed request, or "".
func codeOf(err error) string {
	if api, ok := errors.AsType[smithy.APIError](err); ok {
		return api.ErrorCode()
	}
	return ""
}

// portableSigner omits from the signature what only the Go SDK adds to requests.
// Google's front end rewrites Accept-Encoding before the signature is checked.
type portableSigner struct{ signer *v4.Signer }

func (p portableSigner) SignHTTP(ctx context.Context, c aws.Credentials, r *http.Request, payloadHash, service, region string, at time.Time, options ...func(*v4.SignerOptions)) error {
	for _, name := range []string{"Accept-Encoding", "Amz-Sdk-Invocation-Id", "Amz-Sdk-Request"} {
		r.Header.Del(name)
	}
	query := r.URL.Query()
	query.Del("x-id")
	r.URL.RawQuery = query.Encode()
	err := p.signer.SignHTTP(ctx, c, r, payloadHash, service, region, at, options...)
	r.Header.Set("Accept-Encoding", "identity")
	return err
}

// countingClient counts the bytes of request bodies. It follows no redirects.
type countingClient struct {
	transport http.RoundTripper
	sent      *atomic.Int64
}

func (c countingClient) Do(r *http.Request) (*http.Response, error) {
	if r.Body != nil && r.Body != http.NoBody {
		r.Body = countingBody{r.Body, c.sent}
	}
	return c.transport.RoundTrip(r)
}

type countingBody struct {
	io.ReadCloser
	sent *atomic.Int64
}

func (b countingBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.sent.Add(int64(n))
	return n, err
}

// download is an object's body that resumes after a lost connection. Stores close
// connections that are idle while a database loads what it has already read.
type download struct {
	body   io.ReadCloser
	reopen func(offset int64) (io.ReadCloser, error)
	// offset is the number of bytes read, opened its value at the last reopen.
	offset, opened int64
	err            error
}

func (d *download) Read(p []byte) (int, error) {
	if d.err != nil {
		return 0, d.err
	}
	n, err := d.body.Read(p)
	d.offset += int64(n)
	if err == nil || err == io.EOF || errors.Is(err, context.Canceled) {
		return n, err
	}
	if d.offset > d.opened {
		var body io.ReadCloser
		if body, err = d.reopen(d.offset); err == nil {
			_ = d.body.Close() // The connection has already failed.
			d.body, d.opened = body, d.offset
			return n, nil
		}
	}
	// Not wrapped: callers take io.ErrUnexpectedEOF for a truncated archive.
	d.err = fmt.Errorf("download interrupted after %d bytes: %v", d.offset, err)
	return n, d.err
}

func (d *download) Close() error { return d.body.Close() }
