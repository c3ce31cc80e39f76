package sink

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
)

// storeRules are the rules in which S3-compatible stores differ. Every mock also
// checks signatures, Content-MD5 if it is sent, and the size and number of parts.
type storeRules struct {
	// region is the only region that signatures may name; "" accepts any.
	region string
	// virtualHosted rejects requests that name the bucket in the path.
	virtualHosted bool
	// objectLock requires Content-MD5 on writes and rejects deleting a version.
	objectLock bool
	// equalParts requires all parts but the last to have the same size (R2).
	equalParts bool
	// google rewrites Accept-Encoding before it checks the signature, and returns
	// 404 for the deletion of a missing object.
	google bool
	// noChecksums rejects x-amz-checksum headers (B2, GCS).
	noChecksums bool
	// exactUploadPrefix lists uploads only for a complete object name (MinIO).
	exactUploadPrefix bool
	// allowed lists the permitted IAM actions; nil permits all.
	allowed []string
}

// mockStore is gofakes3 on loopback behind a store's rules.
type mockStore struct {
	storeRules
	server  *httptest.Server
	objects *s3mem.Backend
	fake    http.Handler

	mu sync.Mutex
	// minPart is the minimum size of every part but the last.
	minPart int
	// secrets maps access keys to secret keys, tokens to session tokens.
	secrets, tokens map[string]string
	// parts maps upload IDs to part sizes by part number.
	parts map[string]map[int]int
	// uploading holds the keys for which an upload was created.
	uploading map[string]bool
	// fault may handle a request that has passed the rules.
	fault func(http.ResponseWriter, *http.Request) bool
}

const mockHost = "store.test"

func newMockStore(t *testing.T, rules storeRules) *mockStore {
	t.Helper()
	m := &mockStore{
		storeRules: rules, objects: s3mem.New(), minPart: 5 << 20, secrets: map[string]string{"key": "secret"},
		tokens: map[string]string{}, parts: map[string]map[int]int{}, uploading: map[string]bool{},
	}
	if err := m.objects.CreateBucket("bucket"); err != nil {
		t.Fatal(err)
	}
	m.fake = gofakes3.New(m.objects, gofakes3.WithLogger(gofakes3.DiscardLog())).Server()
	m.server = httptest.NewServer(m)
	t.Cleanup(m.server.Close)
	return m
}

// target returns a client that dials the mock for every host name.
func (m *mockStore) target(t *testing.T, o S3Options) *S3 {
	t.Helper()
	o.URL, o.Endpoint = "s3://bucket/p", "http://"+mockHost
	if o.InstanceRoleEndpoint == "" && o.Credentials == (Credentials{}) {
		o.Credentials = Credentials{AccessKey: "key", SecretKey: "secret"}
	}
	s, err := NewS3(o)
	if err != nil {
		t.Fatal(err)
	}
	s.retryDelay, s.transport.Proxy = time.Millisecond, nil
	s.transport.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, m.server.Listener.Addr().String())
	}
	t.Cleanup(s.transport.CloseIdleConnections)
	return s
}

func (m *mockStore) setFault(f func(http.ResponseWriter, *http.Request) bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.fault = f
}

func (m *mockStore) keys(t *testing.T) (keys []string) {
	t.Helper()
	list, err := m.objects.ListBucket("bucket", nil, gofakes3.ListBucketPage{})
	if err != nil {
		t.Fatal(err)
	}
	for _, o := range list.Contents {
		keys = append(keys, o.Key)
	}
	return keys
}

func s3Error(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>rejected by the mock</Message></Error>", code)
}

func (m *mockStore) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	m.mu.Lock()
	status, code := m.authorize(r, body)
	if code == "" {
		status, code = m.validate(r, body)
	}
	fault := m.fault
	m.mu.Unlock()
	switch {
	case code != "":
		s3Error(w, status, code)
	case status == http.StatusOK:
		fmt.Fprint(w, "<ListMultipartUploadsResult/>")
	case fault == nil || !fault(w, r):
		m.fake.ServeHTTP(w, r)
	}
}

// authorize checks the signature, the addressing style and the IAM policy, and
// converts the request to path style.
func (m *mockStore) authorize(r *http.Request, body []byte) (status int, code string) {
	if m.google {
		r.Header.Set("Accept-Encoding", r.Header.Get("Accept-Encoding")+",gzip(gfe)")
	}
	if !m.signed(r, body) {
		return http.StatusForbidden, "SignatureDoesNotMatch"
	}
	if (r.Host == "bucket."+mockHost) != m.virtualHosted {
		return http.StatusForbidden, "WrongAddressingStyle"
	}
	if m.virtualHosted {
		r.URL.Path = "/bucket" + r.URL.Path
	}
	if m.allowed != nil && !slices.Contains(m.allowed, iamAction(r)) {
		return http.StatusForbidden, "AccessDenied"
	}
	return 0, ""
}

func iamAction(r *http.Request) string {
	switch q := r.URL.Query(); {
	case r.Method == http.MethodPut || r.Method == http.MethodPost:
		return "s3:PutObject"
	case r.Method == http.MethodDelete && q.Has("uploadId"):
		return "s3:AbortMultipartUpload"
	case r.Method == http.MethodDelete:
		return "s3:DeleteObject"
	case q.Has("uploads"):
		return "s3:ListBucketMultipartUploads"
	case q.Has("list-type"):
		return "s3:ListBucket"
	}
	return "s3:GetObject"
}

// signed verifies a Signature Version 4 without using the SDK.
func (m *mockStore) signed(r *http.Request, body []byte) bool {
	auth := regexp.MustCompile(`Credential=([^/]+)/([^,]+), SignedHeaders=([^,]+), Signature=(\w+)`).FindStringSubmatch(r.Header.Get("Authorization"))
	if auth == nil || r.Header.Get("X-Amz-Security-Token") != m.tokens[auth[1]] {
		return false
	}
	scope, payload := strings.Split(auth[2], "/"), r.Header.Get("X-Amz-Content-Sha256")
	if (m.region != "" && scope[1] != m.region) || (payload != "UNSIGNED-PAYLOAD" && payload != fmt.Sprintf("%x", sha256.Sum256(body))) {
		return false
	}
	request := r.Method + "\n" + r.URL.EscapedPath() + "\n" + strings.ReplaceAll(r.URL.Query().Encode(), "+", "%20") + "\n"
	for name := range strings.SplitSeq(auth[3], ";") {
		value := r.Header.Get(name)
		if name == "host" {
			value = r.Host
		}
		request += name + ":" + value + "\n"
	}
	request += "\n" + auth[3] + "\n" + payload
	key := []byte("AWS4" + m.secrets[auth[1]])
	for _, text := range append(scope, fmt.Sprintf("AWS4-HMAC-SHA256\n%s\n%s\n%x", r.Header.Get("X-Amz-Date"), auth[2], sha256.Sum256([]byte(request)))) {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(text))
		key = mac.Sum(nil)
	}
	return hex.EncodeToString(key) == auth[4]
}

// validate applies the store's rules. Status 200 stands for an empty upload list.
func (m *mockStore) validate(r *http.Request, body []byte) (status int, code string) {
	for name := range r.Header {
		if m.noChecksums && strings.HasPrefix(name, "X-Amz-") && (strings.Contains(name, "Checksum") || name == "X-Amz-Trailer") {
			return http.StatusBadRequest, "InvalidArgument"
		}
	}
	q, key, sum := r.URL.Query(), strings.TrimPrefix(r.URL.Path, "/bucket/"), md5.Sum(body)
	switch digest := r.Header.Get("Content-MD5"); {
	case digest != "" && digest != base64.StdEncoding.EncodeToString(sum[:]):
		return http.StatusBadRequest, "BadDigest"
	case m.objectLock && r.Method == http.MethodPut && digest == "":
		return http.StatusBadRequest, "InvalidRequest"
	case m.objectLock && r.Method == http.MethodDelete && q.Has("versionId"):
		return http.StatusForbidden, "AccessDenied"
	case m.google && iamAction(r) == "s3:DeleteObject":
		if _, err := m.objects.HeadObject("bucket", key); err != nil {
			return http.StatusNotFound, "NoSuchKey"
		}
	case r.Method == http.MethodPost && q.Has("uploads"):
		m.uploading[key] = true
	case m.exactUploadPrefix && q.Has("uploads") && !m.uploading[q.Get("prefix")]:
		return http.StatusOK, ""
	case q.Has("uploadId"):
		return http.StatusBadRequest, m.validateParts(r.Method, q, len(body))
	}
	return 0, ""
}

func (m *mockStore) validateParts(method string, q url.Values, size int) (code string) {
	id := q.Get("uploadId")
	if m.parts[id] == nil {
		m.parts[id] = map[int]int{}
	}
	parts := m.parts[id]
	if method == http.MethodPut {
		n, err := strconv.Atoi(q.Get("partNumber"))
		if err != nil || n < 1 || n > 10_000 {
			return "InvalidArgument"
		}
		parts[n] = size
	}
	for n := 1; method == http.MethodPost && n < len(parts); n++ {
		switch {
		case parts[n] < m.minPart:
			return "EntityTooSmall"
		case m.equalParts && (parts[n] != parts[1] || parts[len(parts)] > parts[1]):
			return "InvalidPart"
		}
	}
	return ""
}
