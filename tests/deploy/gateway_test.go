//go:build deploy

package deploy

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// request returns an error unless the status is 2xx. It decodes the JSON body into result, unless that is nil.
func request(ctx context.Context, method, url string, header http.Header, body string, result any) error {
	response, err := harness.Do(ctx, harness.Request{
		Method: method, URL: url, Header: header, Body: strings.NewReader(body),
	})
	switch {
	case err != nil:
		return err
	case response.Status/100 != 2:
		return fmt.Errorf("%s %s: status %d: %s", method, url, response.Status, response.Body)
	case result == nil:
		return nil
	}

	return json.Unmarshal([]byte(response.Body), result)
}

func bearer(token string) http.Header {
	return http.Header{"Authorization": {"Bearer " + token}, "Content-Type": {"application/json"}}
}

// gateway is a deployment as its users see it. The functions return the URL for the next request.
type gateway struct {
	t           *testing.T
	site, admin func() (string, error)
	token       string
}

// cli runs dgate-cli against the admin API.
func (g gateway) cli(args ...string) string {
	g.t.Helper()
	url, err := g.admin()
	check(g.t, err)
	out, err := run("dgate-cli", append([]string{"--admin", url, "--token", g.token}, args...)...)
	check(g.t, err)
	return out
}

// seed stores a route whose response depends on a secret, and so on the encryption key.
func (g gateway) seed() {
	g.t.Helper()
	g.cli("apply", "-f", "testdata/hello.yaml")
}

// checkSeededRoute checks the route of seed.
func checkSeededRoute(url string) error {
	response, err := harness.Get(url + "/hello")
	if err == nil && (response.Status != http.StatusOK || response.Body != "the stored secret") {
		err = fmt.Errorf("GET %s/hello: %s", url, response)
	}
	return err
}

// checkAccess checks that the admin API needs the token, and that the site serves neither it nor the metrics.
func (g gateway) checkAccess() {
	g.t.Helper()
	ctx := g.t.Context()
	admin, err := g.admin()
	check(g.t, err)
	site, err := g.site()
	check(g.t, err)
	check(g.t, request(ctx, "GET", admin+"/dgate/api/v1/route", bearer(g.token), "", nil))
	wantError(g.t, request(ctx, "GET", admin+"/dgate/api/v1/route", nil, "", nil), "status 401")
	wantError(g.t, request(ctx, "GET", admin+"/dgate/api/v1/route", bearer("wrong"), "", nil), "status 401")
	wantError(g.t, request(ctx, "GET", site+"/dgate/api/v1/route", bearer(g.token), "", nil), "status 404")
	wantError(g.t, request(ctx, "GET", site+"/metrics", nil, "", nil), "status 404")
}

// underLoad runs f while a client sends requests, none of which may fail.
func (g gateway) underLoad(f func()) {
	g.t.Helper()
	ctx, stop := context.WithCancel(g.t.Context())
	var client sync.WaitGroup
	defer client.Wait()
	defer stop()

	client.Go(func() {
		sent := 0
		for tick := time.Tick(50 * time.Millisecond); ctx.Err() == nil; <-tick {
			url, err := g.site()
			if err == nil {
				err = checkSeededRoute(url)
			}
			sent++
			if err != nil {
				g.t.Errorf("request %d: %v", sent, err)
				return
			}
		}

		g.t.Logf("%d requests, none failed", sent)
	})

	f()
}

type clusterStatus struct {
	ClusterID, Joining, Leader string
	Members                    []struct {
		ID, Name, Role string
		Reachable      bool
	}
}

func statusOf(c container) (status clusterStatus, err error) {
	out, err := c.exec("caddy", "dgate", "status")
	if err == nil {
		err = json.Unmarshal([]byte(out), &status)
	}
	return status, err
}

// awaitCluster waits until these nodes, and no others, are the voters of one cluster, and returns its id.
func awaitCluster(t *testing.T, node func(name string) container, names ...string) (id string) {
	t.Helper()
	for _, name := range names {
		eventually(t, name+" to be one of "+strings.Join(names, ", "), func() error {
			status, err := statusOf(node(name))
			if err != nil {
				return err
			}

			voters := 0
			for _, m := range status.Members {
				if m.Role == "voter" && m.Reachable && slices.Contains(names, m.Name) {
					voters++
				}
			}
			if status.Leader == "" || voters != len(names) || len(status.Members) != voters {
				return fmt.Errorf("%+v", status)
			}

			id = cmp.Or(id, status.ClusterID)
			if status.ClusterID != id {
				t.Fatalf("%s is in cluster %s, and %s in %s", name, status.ClusterID, names[0], id)
			}
			return nil
		})
	}

	return id
}

// awaitJoining waits until a node without a cluster gives this reason for it.
func awaitJoining(t *testing.T, node func(name string) container, name, reason string) {
	t.Helper()
	eventually(t, name+" to wait for the others", func() error {
		status, err := statusOf(node(name))
		if err == nil && (status.ClusterID != "" || !strings.Contains(status.Joining, reason)) {
			err = fmt.Errorf("%+v", status)
		}
		return err
	})
}
