package dnszone_test

import (
	"encoding/json"
	"encoding/xml"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
)

const token = "the-token"

// toServer sends all requests to a test server instead of their host.
type toServer struct{ *httptest.Server }

func (s toServer) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.URL.Scheme, r.URL.Host = "http", s.Listener.Addr().String()
	return s.Client().Transport.RoundTrip(r)
}

func clientOf(t *testing.T, h http.Handler) *http.Client {
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	return &http.Client{Transport: toServer{s}}
}

type cloudflareRecord struct {
	ID      string `json:"id"`
	Type    string `json:"type"`
	Name    string `json:"name"`
	Content string `json:"content"`
	TTL     int    `json:"ttl"`
}

// cloudflareMock has the parts of Cloudflare's API for the zone example.test.
type cloudflareMock struct {
	t       *testing.T
	mu      sync.Mutex
	records []cloudflareRecord
	created int
}

func respond[T any](t *testing.T, w http.ResponseWriter, result T) {
	data, err := json.Marshal(result)
	if err != nil {
		t.Error(err)
	}
	fmt.Fprintf(w, `{"success":true,"result":%s,"result_info":{"page":1,"per_page":100,"total_count":1}}`, data)
}

func (m *cloudflareMock) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	m.mu.Lock()
	defer m.mu.Unlock()
	const records = "/client/v4/zones/z1/dns_records"
	q := r.URL.Query()
	switch {
	case r.Header.Get("Authorization") != "Bearer "+token:
		http.Error(w, `{"success":false,"errors":[{"code":10000,"message":"Authentication error"}]}`, http.StatusForbidden)
	case r.URL.Path == "/client/v4/zones":
		respond(m.t, w, []map[string]string{{"id": "z1", "name": "example.test"}})
	case r.URL.Path == records && r.Method == http.MethodGet:
		respond(m.t, w, slices.DeleteFunc(slices.Clone(m.records), func(c cloudflareRecord) bool {
			return (q.Has("type") && q.Get("type") != c.Type) || (q.Has("name") && q.Get("name") != c.Name) ||
				(q.Has("content.exact") && q.Get("content.exact") != c.Content) || !strings.Contains(c.Content, q.Get("content.contains"))
		}))
	case r.URL.Path == records && r.Method == http.MethodPost:
		var c cloudflareRecord
		if err := json.NewDecoder(r.Body).Decode(&c); err != nil {
			m.t.Error(err)
		}
		m.created++
		c.ID, c.Name = fmt.Sprint(m.created), strings.TrimPrefix(c.Name+".example.test", "@.")
		m.records = append(m.records, c)
		respond(m.t, w, c)
	case r.Method == http.MethodDelete:
		id := strings.TrimPrefix(r.URL.Path, records+"/")
		m.records = slices.DeleteFunc(m.records, func(c cloudflareRecord) bool { return c.ID == id })
		respond(m.t, w, map[string]string{"id": id})
	default:
		m.t.Errorf("unexpected request %s %s", r.Method, r.URL)
	}
}

func (m *cloudflareMock) texts() (all []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, c := range m.records {
		if c.Type == "TXT" {
			all = append(all, c.Name+" "+c.Content)
		}
	}
	return all
}

type recordSet struct {
	Name          string
	Type          string
	TTL           int
	SetIdentifier string                   `xml:",omitempty"`
	Values        []struct{ Value string } `xml:"ResourceRecords>ResourceRecord"`
}

// route53Mock has the parts of Route 53's API for the zone example.test.
type route53Mock struct {
	t    *testing.T
	mu   sync.Mutex
	sets map[string]recordSet
	// before lists the zones that precede the public zone Z1.
	before string
}

func (m *route53Mock) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch path := strings.TrimSuffix(r.URL.Path, "/"); {
	case !strings.Contains(r.Header.Get("Authorization"), "Credential="+token+"/"):
		http.Error(w, `<ErrorResponse><Error><Code>InvalidClientTokenId</Code></Error></ErrorResponse>`, http.StatusForbidden)
	case path == "/2013-04-01/hostedzonesbyname":
		fmt.Fprint(w, `<ListHostedZonesByNameResponse><HostedZones>`+m.before+`<HostedZone><Id>/hostedzone/Z1</Id><Name>example.test.</Name></HostedZone></HostedZones></ListHostedZonesByNameResponse>`)
	case path == "/2013-04-01/hostedzone/Z1/rrset" && r.Method == http.MethodGet:
		list := struct {
			XMLName xml.Name    `xml:"ListResourceRecordSetsResponse"`
			Sets    []recordSet `xml:"ResourceRecordSets>ResourceRecordSet"`
		}{Sets: slices.Collect(maps.Values(m.sets))}
		if err := xml.NewEncoder(w).Encode(list); err != nil {
			m.t.Error(err)
		}
	case path == "/2013-04-01/hostedzone/Z1/rrset":
		m.change(r)
		fmt.Fprint(w, `<ChangeResourceRecordSetsResponse><ChangeInfo><Id>/change/C1</Id><Status>PENDING</Status></ChangeInfo></ChangeResourceRecordSetsResponse>`)
	default:
		m.t.Errorf("unexpected request %s %s", r.Method, r.URL)
	}
}

func (m *route53Mock) change(r *http.Request) {
	var batch struct {
		Changes []struct {
			Action string
			Set    recordSet `xml:"ResourceRecordSet"`
		} `xml:"ChangeBatch>Changes>Change"`
	}
	if err := xml.NewDecoder(r.Body).Decode(&batch); err != nil {
		m.t.Error(err)
	}
	for _, c := range batch.Changes {
		c.Set.Name = strings.Replace(c.Set.Name, "*", `\052`, 1)
		if key := c.Set.Name + " " + c.Set.Type; c.Action == "DELETE" {
			delete(m.sets, key)
		} else {
			m.sets[key] = c.Set
		}
	}
}

func (m *route53Mock) texts() (all []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, v := range m.sets["_acme-challenge.example.test. TXT"].Values {
		all = append(all, "_acme-challenge.example.test "+v.Value)
	}
	return all
}
