package adminext_test

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/adminext/admintest"
	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

func TestHealth(t *testing.T) {
	tests := map[string]struct {
		path   string
		app    func(*admintest.App)
		status int
		body   string
	}{
		"alive":        {"healthz", nil, 200, `{"status":"ok","version":"dev"}`},
		"alive, as v2": {"health", nil, 200, `{"status":"ok","version":"dev"}`},
		"alive, whatever": {
			"healthz",
			func(a *admintest.App) { a.OpenError, a.ReadyError = errors.New("x"), errors.New("y") },
			200,
			`{"status":"ok","version":"dev"}`,
		},
		"ready": {"readyz", nil, 200, `{"status":"ok","version":"dev"}`},
		"not ready": {
			"readyz",
			func(a *admintest.App) { a.ReadyError = errors.New("the disk has a secret name") },
			503,
			`{"status":"not ready"}`,
		},
		"not ready, and why": {
			"readyz",
			func(a *admintest.App) { a.ReadyError = resource.Errorf(resource.Overloaded, "catching up") },
			503,
			`{"error":"catching up","status":"not ready"}`,
		},
		"no store": {
			"readyz", func(a *admintest.App) { a.OpenError = errors.New("locked") }, 503, `{"status":"not ready"}`,
		},
		"no leader": {
			"readyz",
			func(a *admintest.App) { a.ReadyError = resource.Errorf(resource.NoLeader, "no leader") },
			503,
			`{"status":"no leader"}`,
		},
		"no leader, and why": {
			"readyz",
			func(a *admintest.App) { a.ReadyError = resource.Errorf(resource.NoLeader, "they are elsewhere") },
			503,
			`{"error":"they are elsewhere","status":"no leader"}`,
		},
		"storage fails": {
			"readyz",
			func(a *admintest.App) { a.ReadyError = adminext.StorageError("no space left") },
			503,
			`{"error":"no space left","status":"storage failed"}`,
		},
		"nobody knows a leader": {
			"readyz", func(a *admintest.App) { a.Leaderless = true }, 503, `{"status":"no leader"}`,
		},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			s := newServer(t)
			if tt.app != nil {
				tt.app(s.App)
			}
			got := s.send(t, "GET", "/dgate/"+tt.path, "")
			if got.status != tt.status || got.body != tt.body {
				t.Errorf("%d %s, want %d %s", got.status, got.body, tt.status, tt.body)
			}
		})
	}
}

func TestBanner(t *testing.T) {
	s := newServer(t)
	for _, path := range []string{"/dgate", "/dgate/"} {
		got := s.send(t, "GET", path, "")
		if got.status != 200 {
			t.Errorf("GET %s = %d, want 200", path, got.status)
		}
		if want := "DGate Admin API"; got.body != want {
			t.Errorf("GET %s has the body %q, want %q", path, got.body, want)
		}

		if want := "text/plain; charset=utf-8"; got.header.Get("Content-Type") != want {
			t.Errorf("GET %s has Content-Type %q, want %q", path, got.header.Get("Content-Type"), want)
		}
		if got.header.Get("X-Dgate-Watchonly") != "false" || got.header.Get("X-Dgate-Raft-State") != "Leader" {
			t.Errorf(
				"GET %s has the headers %v, want X-Dgate-Watchonly: false and X-Dgate-Raft-State: Leader",
				path, got.header,
			)
		}

		var hash json.Number
		if err := json.Unmarshal([]byte(got.header.Get("X-Dgate-Changehash")), &hash); err != nil {
			t.Errorf("GET %s: reading X-DGate-ChangeHash as a number: %v", path, err)
		}
	}
}

func TestReadyNamesTheLeader(t *testing.T) {
	got := newServer(t).send(t, "GET", "/dgate/readyz", "")
	if got.header.Get("X-Raft-State") != "Leader" || got.header.Get("X-Raft-Leader") != "n1" {
		t.Errorf("headers: %v", got.header)
	}
}

func TestChangelog(t *testing.T) {
	type log struct {
		Count        int
		Hash, Latest string
	}

	s := newServer(t)
	read := func() (l log) {
		if err := json.Unmarshal([]byte(s.send(t, "GET", "/dgate/changelog", "").body), &l); err != nil {
			t.Fatal(err)
		}
		return l
	}

	before := read()
	s.setUp(t, `PUT /dgate/api/v1/namespace {"name":"a"}`)
	after := read()
	if after.Count != before.Count+1 {
		t.Errorf("count after a PUT = %d, want %d", after.Count, before.Count+1)
	}
	if after.Hash == before.Hash {
		t.Errorf("hash after a PUT is still %q, want a new one", after.Hash)
	}
	if after.Latest == before.Latest {
		t.Errorf("latest change after a PUT is still %q, want a new one", after.Latest)
	}

	s.setUp(t, `PUT /dgate/api/v1/namespace {"name":"a"}`) // the same: nothing changed
	if diff := cmp.Diff(after, read()); diff != "" {
		t.Errorf("an identical put (-before +after):\n%s", diff)
	}
}

// TestHashOfIndex: whoever compares nodes by the hash at an index gets the two of one moment.
func TestHashOfIndex(t *testing.T) {
	s := newServer(t)
	var readers sync.WaitGroup
	var written atomic.Bool
	var known sync.Map // the hash by path and index

	for range 8 {
		readers.Go(func() {
			for !written.Load() {
				for _, path := range []string{"/dgate/", "/dgate/changelog"} {
					got := s.send(t, "GET", path, "")
					at, hash := path+" at "+got.header.Get("X-DGate-Index"), got.header.Get("X-DGate-ChangeHash")+
						got.body
					if before, _ := known.LoadOrStore(at, hash); before != hash {
						t.Errorf("%s: %s, and %s before", at, hash, before)
						return
					}
				}
			}
		})
	}

	for range 300 {
		if _, err := s.Writer().Apply(t.Context(), change.Change{
			Object: &resource.Namespace{Name: "n", Tags: []string{rand.Text()}},
		}); err != nil {
			t.Error(err)
		}
	}

	written.Store(true)
	readers.Wait()
}

func TestClusterEndpointsOfSingleNode(t *testing.T) {
	s := newServer(t)
	var status struct {
		Data adminext.Status
		Code int `json:"status_code"`
	}

	if err := json.Unmarshal([]byte(s.send(t, "GET", "/dgate/cluster/status", "").body), &status); err != nil {
		t.Fatal(err)
	}

	if status.Code != 200 {
		t.Errorf("cluster status = %+v, want the status code 200", status)
	}
	if status.Data.Role != "leader" {
		t.Errorf("role of the only node = %q, want leader", status.Data.Role)
	}
	if len(status.Data.Members) != 1 {
		t.Errorf("members in the status = %+v, want one", status.Data.Members)
	}
	if want := s.Index(); status.Data.Applied != want {
		t.Errorf("applied index in the status = %d, want %d", status.Data.Applied, want)
	}

	got := s.send(t, "GET", "/dgate/cluster/members", "")
	want := `{"count":1,"data":[{"id":"n1","name":"test","address":"","role":"voter","leader":true,"self":true,"reachable":true,"version":"dev","applied":0,"lag":0,"hash":"","storage":"ok"}],"status_code":200}`
	if diff := cmp.Diff(want, got.body); diff != "" {
		t.Errorf("members (-want +got):\n%s", diff)
	}
	if got := s.send(t, "POST", "/dgate/cluster/snapshot", ""); got.status != 200 {
		t.Errorf("taking a snapshot = %d %s, want 200", got.status, got.body)
	}
}
