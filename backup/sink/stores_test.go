package sink

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/supervisord/supervisord/backup"
)

// randomDump is incompressible data of the given size.
type randomDump int

func (randomDump) Extension() string { return ".sql" }

func (n randomDump) bytes() []byte {
	data := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	return data
}

func (n randomDump) Dump(_ context.Context, to io.Writer) (backup.Content, error) {
	_, err := to.Write(n.bytes())
	return backup.Content{}, err
}

func jobFor(dump randomDump, targets ...backup.Target) backup.Job {
	return backup.Job{Cluster: "c", Service: "db", ID: "db-1", Targets: targets, Now: time.Now, Dumper: dump}
}

// backUpRestoreAndPrune takes a backup through its entire life in a store.
func backUpRestoreAndPrune(t *testing.T, store *mockStore, s *S3, dump randomDump) {
	t.Helper()
	j := jobFor(dump, s)
	m, _, err := j.Run(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := backup.Sweep(t.Context(), s, j.Place, func(string) bool { return true }); err != nil {
		t.Fatal(err)
	}
	var restored bytes.Buffer
	err = backup.Read(t.Context(), s, j.Place, m, nil, nil, func(r io.Reader) error { _, err := io.Copy(&restored, r); return err })
	if err != nil || !bytes.Equal(restored.Bytes(), dump.bytes()) {
		t.Fatalf("restored %d of %d bytes, error %v", restored.Len(), dump, err)
	}
	if err := backup.Remove(t.Context(), s, j.Place, j.ID); err != nil || len(store.keys(t)) > 0 {
		t.Fatalf("pruning left %v, error %v", store.keys(t), err)
	}
}

func TestStores(t *testing.T) {
	minimalPolicy := []string{"s3:PutObject", "s3:GetObject", "s3:DeleteObject", "s3:AbortMultipartUpload", "s3:ListBucket"}
	for name, rules := range map[string]storeRules{
		"S3":                 {region: "eu-west-1", virtualHosted: true},
		"S3 Object Lock":     {region: "eu-west-1", virtualHosted: true, objectLock: true},
		"minimal IAM policy": {allowed: minimalPolicy},
		"R2":                 {region: "auto", equalParts: true},
		"GCS":                {google: true, noChecksums: true},
		"B2":                 {region: "us-west-004", noChecksums: true, objectLock: true},
		"MinIO":              {region: "us-east-1", exactUploadPrefix: true},
	} {
		t.Run(name, func(t *testing.T) {
			store := newMockStore(t, rules)
			s := store.target(t, S3Options{Region: rules.region, VirtualHosted: rules.virtualHosted, ExpectedSize: 1})
			backUpRestoreAndPrune(t, store, s, 11<<20)

			// A crash leaves an upload without an object.
			if _, err := s.Create(t.Context(), "c/db/crashed"); err != nil {
				t.Fatal(err)
			}
			if err := s.Remove(t.Context(), "c/db/crashed"); err != nil {
				t.Fatal(err)
			}
			left, err := s.client.ListMultipartUploads(t.Context(), &s3.ListMultipartUploadsInput{Bucket: &s.bucket, Prefix: s.key("c/db/crashed")})
			if rules.allowed == nil && (err != nil || len(left.Uploads) > 0) {
				t.Errorf("incomplete uploads after removal: %v, error %v", left, err)
			}
		})
	}
}

// The mocks prove something only if they reject a client with the SDK's defaults.
func TestMockStoresRejectSDKDefaults(t *testing.T) {
	for code, rules := range map[string]storeRules{
		"SignatureDoesNotMatch": {google: true},
		"InvalidRequest":        {objectLock: true},
		"WrongAddressingStyle":  {virtualHosted: true},
		"AccessDenied":          {allowed: []string{"s3:GetObject"}},
	} {
		s := newMockStore(t, rules).target(t, S3Options{})
		options := s.client.Options()
		options.HTTPSignerV4, options.AuthSchemes = nil, nil
		_, err := s3.New(options).PutObject(t.Context(), &s3.PutObjectInput{Bucket: &s.bucket, Key: s.key("x"), Body: strings.NewReader("x")})
		if codeOf(err) != code {
			t.Errorf("error %v, want %s", err, code)
		}
	}
}

func TestPartsHaveEqualSize(t *testing.T) {
	store := newMockStore(t, storeRules{equalParts: true})
	s := store.target(t, S3Options{})
	store.minPart, s.part = 64, 64
	backUpRestoreAndPrune(t, store, s, 64*1100)
}

func TestPartSizeFitsExpectedSize(t *testing.T) {
	for _, expected := range []int64{0, 1, 5 << 30, 49 << 30, 1 << 40} {
		if size := partSizeFor(expected); size < minPartSize || int64(size)*maxParts < 8*expected {
			t.Errorf("parts of %d bytes for an archive of %d", size, expected)
		}
	}
	u := &upload{size: 1 << 20, parts: make([]types.CompletedPart, maxParts)}
	if err := u.Append(t.Context(), make([]byte, 1<<20)); err == nil || !strings.Contains(err.Error(), "exceeds 10000 parts") {
		t.Errorf("part 10001: %v", err)
	}
}

func TestThrottledRequestsAreRetried(t *testing.T) {
	for status, code := range map[int]string{http.StatusServiceUnavailable: "SlowDown", http.StatusTooManyRequests: "TooManyRequests"} {
		store := newMockStore(t, storeRules{})
		var attempts atomic.Int64
		store.setFault(func(w http.ResponseWriter, r *http.Request) bool {
			throttled := r.URL.Query().Has("partNumber") && attempts.Add(1) < throttledAttempts
			if throttled {
				s3Error(w, status, code)
			}
			return throttled
		})
		backUpRestoreAndPrune(t, store, store.target(t, S3Options{}), 1000)
	}
	s, total := &S3{retryDelay: firstRetryDelay}, time.Duration(0)
	for attempt := 1; attempt < throttledAttempts; attempt++ {
		delay, _ := s.backoff(attempt, &smithyhttp.ResponseError{Response: &smithyhttp.Response{Response: &http.Response{StatusCode: 503}}})
		total += delay
	}
	if total < time.Minute {
		t.Errorf("throttled requests are retried for %s, want a minute", total)
	}
}

func TestLostCompleteResponse(t *testing.T) {
	store := newMockStore(t, storeRules{})
	var lost atomic.Bool
	store.setFault(func(_ http.ResponseWriter, r *http.Request) bool {
		if r.Method == http.MethodPost && r.URL.Query().Has("uploadId") && !lost.Swap(true) {
			store.fake.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		}
		return false
	})
	backUpRestoreAndPrune(t, store, store.target(t, S3Options{}), 1000)
}

// cutAfter makes the store drop every archive download after limit(r) bytes.
func cutAfter(store *mockStore, limit func(*http.Request) int) {
	store.setFault(func(w http.ResponseWriter, r *http.Request) bool {
		if r.Method != http.MethodGet || !strings.HasSuffix(r.URL.Path, ".zst") {
			return false
		}
		full := httptest.NewRecorder()
		store.fake.ServeHTTP(full, r)
		maps.Copy(w.Header(), full.Header())
		w.WriteHeader(full.Code)
		_, _ = w.Write(full.Body.Next(limit(r)))
		return true
	})
}

func TestDownloadResumes(t *testing.T) {
	store := newMockStore(t, storeRules{})
	s := store.target(t, S3Options{})
	cutAfter(store, func(*http.Request) int { return 100_000 })
	backUpRestoreAndPrune(t, store, s, 350_000)

	j := jobFor(350_000, s)
	m, _, err := j.Run(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var requests atomic.Int64
	cutAfter(store, func(*http.Request) int { return []int{1 << 20, 1000, 0}[min(requests.Add(1)-1, 2)] })
	err = backup.Read(t.Context(), s, j.Place, m, nil, nil, func(io.Reader) error { return nil })
	if err == nil || errors.Is(err, backup.ErrDamaged) || !strings.Contains(err.Error(), "download interrupted after 1000 bytes") {
		t.Errorf("a download that cannot resume: %v", err)
	}
}

func TestPruneWithoutDeletePermissionKeepsFailing(t *testing.T) {
	store := newMockStore(t, storeRules{})
	s := store.target(t, S3Options{})
	j := jobFor(1000, s)
	if _, _, err := j.Run(t.Context()); err != nil {
		t.Fatal(err)
	}
	store.setFault(func(w http.ResponseWriter, r *http.Request) bool {
		denied := r.Method == http.MethodDelete && strings.HasSuffix(r.URL.Path, ".zst")
		if denied {
			s3Error(w, http.StatusForbidden, "AccessDenied")
		}
		return denied
	})
	for attempt := range 2 {
		if err := backup.Remove(t.Context(), s, j.Place, j.ID); codeOf(err) != "AccessDenied" {
			t.Errorf("attempt %d: error %v with %v left", attempt+1, err, store.keys(t))
		}
	}
	store.setFault(nil)
	if err := backup.Remove(t.Context(), s, j.Place, j.ID); err != nil || len(store.keys(t)) > 0 {
		t.Errorf("pruning left %v, error %v", store.keys(t), err)
	}
}

// mockMetadata starts an IMDSv2 service on loopback and counts its requests.
func mockMetadata(t *testing.T) (url string, requests *atomic.Int64) {
	t.Helper()
	requests = new(atomic.Int64)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		switch {
		case r.Method == http.MethodPut && r.URL.Path == "/latest/api/token":
			w.Header().Set("X-Aws-Ec2-Metadata-Token-Ttl-Seconds", "300")
			fmt.Fprint(w, "imds-token")
		case r.Header.Get("X-Aws-Ec2-Metadata-Token") != "imds-token":
			w.WriteHeader(http.StatusUnauthorized)
		case r.URL.Path == "/latest/meta-data/iam/security-credentials/":
			fmt.Fprint(w, "backups")
		case r.URL.Path == "/latest/meta-data/iam/security-credentials/backups":
			fmt.Fprintf(w, `{"Code":"Success","AccessKeyId":"role","SecretAccessKey":"role-secret","Token":"session","Expiration":%q}`, time.Now().Add(time.Hour).Format(time.RFC3339))
		default:
			http.NotFound(w, r)
		}
	}))
	t.Cleanup(server.Close)
	// Even a bug that used the SDK's default client would reach only the mock.
	t.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", server.URL)
	t.Setenv("AWS_EC2_METADATA_DISABLED", "false")
	return server.URL, requests
}

func TestInstanceRole(t *testing.T) {
	endpoint, requests := mockMetadata(t)
	store := newMockStore(t, storeRules{})
	store.secrets, store.tokens = map[string]string{"role": "role-secret"}, map[string]string{"role": "session"}
	backUpRestoreAndPrune(t, store, store.target(t, S3Options{InstanceRoleEndpoint: endpoint}), 1000)
	if n := requests.Load(); n != 3 {
		t.Errorf("%d metadata requests, want 3: credentials must be cached", n)
	}
}

func TestInstanceRoleIsOptIn(t *testing.T) {
	_, requests := mockMetadata(t)
	store := newMockStore(t, storeRules{})
	if _, err := NewS3(S3Options{URL: "s3://bucket", Endpoint: store.server.URL}); err == nil {
		t.Error("a client without credentials was created")
	}
	wrong := store.target(t, S3Options{Credentials: Credentials{AccessKey: "key", SecretKey: "wrong"}})
	if err := wrong.Put(t.Context(), "x", nil); codeOf(err) != "SignatureDoesNotMatch" {
		t.Errorf("wrong credentials: %v", err)
	}
	if n := requests.Load(); n > 0 {
		t.Errorf("%d metadata requests without instance_role_endpoint", n)
	}
}

func TestInstanceRoleFollowsNoRedirect(t *testing.T) {
	other, requests := mockMetadata(t)
	redirect := httptest.NewServer(http.RedirectHandler(other+"/latest/api/token", http.StatusTemporaryRedirect))
	defer redirect.Close()
	s := newMockStore(t, storeRules{}).target(t, S3Options{InstanceRoleEndpoint: redirect.URL})
	if err := s.Put(t.Context(), "x", nil); err == nil || requests.Load() > 0 {
		t.Errorf("error %v after %d requests to the redirect's target", err, requests.Load())
	}
}
