package node

import (
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

var reverts = flag.Int("reverts", 40, "how many changes TestRevertsUnderLoad makes and reverts")

// TestRevertsUnderLoad: routes, services and modules change again and again while requests go through them. Then each
// change is reverted, the last one first, and everything is as before. No request fails. With `-args -reverts 1000` it
// takes half a minute.
func TestRevertsUnderLoad(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	up := harness.NewUpstream(t, "up", harness.HTTP)
	g := fixture.Start(t, fixture.Caddyfile)
	g.Service("up", nil, up.URL)
	for i := range 4 {
		g.Module(fmt.Sprint("m", i), "export const requestModifier = () => {}")
		g.Route(fmt.Sprint("r", i), "up", "", fields{"modules": []string{fmt.Sprint("m", i)}})
	}

	clients := fixture.StartClients(g, 4, func(c *http.Client) error {
		resp, err := c.Get(g.Site + "/r1/x")
		if err != nil {
			return err
		}
		defer resp.Body.Close() //nolint:errcheck // not read
		if resp.StatusCode != http.StatusOK {
			return fmt.Errorf("status %d", resp.StatusCode)
		}
		return nil
	})
	defer clients.End()

	before := allResources(g)
	for i := range *reverts {
		n := i % 4
		switch i % 5 {
		case 0:
			g.Module(fmt.Sprint("m", n), fmt.Sprintf(
				"export const requestModifier = (ctx) => { ctx.request().headers.set('X-I', '%d') }", i,
			))

		case 1:
			g.Route(fmt.Sprint("r", n), "up", "", fields{
				"modules": []string{fmt.Sprint("m", i%3)}, "tags": []string{fmt.Sprint(i)},
			})
		case 2:
			g.Service(fmt.Sprint("s", i), nil, up.URL)
		case 3:
			g.Route(fmt.Sprint("new", i), fmt.Sprint("s", i-1), "", nil)
		case 4:
			g.Service("up", fields{"retries": i % 7, "tags": []string{fmt.Sprint(i)}}, up.URL)
		}
	}
	if cmp.Equal(before, allResources(g)) {
		t.Fatal("nothing has changed")
	}

	for _, index := range g.History(*reverts) {
		resp, err := http.Post(fmt.Sprintf("%s/dgate/history/%d/revert", g.Admin, index), "", nil)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close() //nolint:errcheck // not read
		if resp.StatusCode != http.StatusOK {
			t.Fatalf("revert %d: status %d", index, resp.StatusCode)
		}
	}

	if diff := cmp.Diff(before, allResources(g)); diff != "" {
		t.Errorf("after all reverts (-before +now):\n%s", diff)
	}
}

// allResources returns all resources, by kind, without when and how often they were changed.
func allResources(g *fixture.Gateway) map[string]any {
	g.T.Helper()
	all := map[string]any{}
	for _, kind := range resource.AllKinds {
		if kind.Scope == resource.InCollection {
			continue
		}
		got, err := harness.Get(g.Admin + "/dgate/api/v1/" + kind.Name + "?namespace=*")
		if err != nil {
			g.T.Fatal(err)
		}

		var list map[string]any
		if err := json.Unmarshal([]byte(got.Body), &list); err != nil {
			g.T.Fatalf("%s: %s", err, got)
		}
		fixture.DeleteFields(list, "version", "createdAt", "updatedAt")
		all[kind.Name] = list["data"]
	}

	return all
}
