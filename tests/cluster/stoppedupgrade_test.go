//go:build cluster

package cluster

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// oldestReleases differ most from today in what they store beside the log.
var oldestReleases = []oldestRelease{
	{number: "0.2.0"},              // counts a quota by the position of its step
	{number: "0.4.0", bills: true}, // bills from the counters of quotas, without totals
}

type oldestRelease struct {
	number string
	bills  bool
}

// program returns the release's Caddy.
func (r oldestRelease) program(t *testing.T) string {
	t.Helper()
	dir := os.Getenv("DGATE_OLD_RELEASES")
	if dir == "" {
		t.Skip("needs the oldest releases in DGATE_OLD_RELEASES: bash .ci/run old_releases")
	}
	return filepath.Join(dir, r.number, "caddy")
}

// oldCluster is a cluster that an old release has filled with data.
type oldCluster struct {
	*cluster
	quota     *sharedQuota
	billing   *billing       // nil if the release does not bill
	resources map[string]any // as the old release returned them, by path
}

const storedSecret = "what only the encryption key opens"

// oldResources are the paths and bodies of what every release can store. The module responds with the secret.
var oldResources = []struct {
	path string
	body map[string]any
}{
	{"secret/default/kept", map[string]any{"data": storedSecret}},
	{"module/default/reader", map[string]any{"payload": []byte(`import { getSecret } from "dgate/secret";
		export const requestHandler = (ctx) => { ctx.response().json(getSecret("kept")) }`)}},
	{
		"route/default/reader",
		map[string]any{"paths": []string{"/secret"}, "methods": []string{"GET"}, "modules": []string{"reader"}},
	},
	{"collection/default/people", map[string]any{}},
	{"document/default/people/ada", map[string]any{"born": 1815}},
}

// startOldCluster starts three nodes of a release, which store resources and a secret, and count requests.
func startOldCluster(t *testing.T, release oldestRelease) *oldCluster {
	t.Helper()
	c := &oldCluster{resources: map[string]any{}}
	if release.bills {
		c.billing = startBilling(t, release.program(t), seedtest.Rand(6, 9))
		c.cluster = c.billing.cluster
	} else {
		c.cluster = newCluster(t, 3)
		for _, n := range c.nodes {
			n.Program = release.program(t)
		}
		c.start()
	}

	for _, r := range oldResources {
		c.put(r.path, r.body)
		c.resources[r.path] = c.read(c.nodes[0], r.path)
	}
	c.quota = c.addSharedQuota(t)
	c.useAndCheck("the old release's requests")
	return c
}

// read returns the fields of a resource that every release has. The version shows that it is unchanged.
func (c *oldCluster) read(n *node, path string) any {
	c.t.Helper()
	got, err := n.askOK(http.MethodGet, "/api/v1/"+path, "")
	c.must(err)

	var fields any
	picked := gjson.GetBytes(got.body, "data.{name,version,createdAt,payload,paths,modules,data}")
	c.must(json.Unmarshal([]byte(picked.Raw), &fields))
	return fields
}

// useAndCheck sends requests to the running nodes, and checks their resources, secrets, quotas and bills.
func (c *oldCluster) useAndCheck(after string) {
	c.t.Helper()
	for _, n := range c.running() {
		for path, want := range c.resources {
			if diff := cmp.Diff(want, c.read(n, path)); diff != "" {
				c.t.Errorf("after %s, %s on %s (-stored +read):\n%s", after, path, n.name, diff)
			}
		}

		got, err := harness.Get(n.Site + "/secret")
		c.must(err)
		if gjson.Parse(got.Body).Str != storedSecret {
			c.t.Errorf("after %s, the module on %s responds with %s, want %q", after, n.name, got, storedSecret)
		}
	}

	if c.billing != nil {
		c.billing.sendRequests("ada", "bob")
		c.billing.check(after)
	}
	c.quota.check() // last, because it waits until the nodes have shared their counts
}

// upgrade starts stopped nodes with today's program, and waits until the cluster accepts a write through each.
func (c *oldCluster) upgrade(nodes ...*node) {
	c.t.Helper()
	c.must(each(nodes, func(n *node) error {
		n.Program = currentProgram
		return n.start()
	}))

	for _, n := range nodes {
		c.must(await(harness.Patience, func() error {
			_, err := n.askOK(http.MethodPut, "/api/v1/namespace/from-"+n.name, `{}`)
			return err
		}))
	}
	c.awaitSameState()
}

// A cluster of any release can stop, upgrade and start, also if one member never returns.
func TestUpgradeOfStoppedCluster(t *testing.T) {
	rounds(t, 1, 1)
	for _, release := range oldestReleases {
		for _, returning := range []int{3, 2} {
			t.Run(fmt.Sprintf("%s with %d nodes", release.number, returning), func(t *testing.T) {
				rounds(t, 1, 1)
				c := startOldCluster(t, release)
				upgraded := c.nodes[:returning]

				c.must(each(c.nodes, (*node).Stop))
				c.upgrade(upgraded...)
				c.useAndCheck("the upgrade")

				// The old counts must still be found when the limit is no longer at its position.
				c.putQuota(2)
				c.useAndCheck("moving the limit")

				// The nodes now read the files that they have written themselves.
				c.must(each(upgraded, (*node).Stop))
				c.upgrade(upgraded...)
				c.useAndCheck("a restart")

				// These releases stop at the line of the pledge that names the level, which they cannot parse.
				c.must(upgraded[0].kill())
				c.checkRefusedBy(release.program(t), upgraded[0], "pledge: invalid character '#'")
			})
		}
	}
}

// A rolling upgrade from an old release stops at the first node, which says what to do. Nothing is lost, whether the
// user goes back or follows the advice.
func TestUpgradeBesideOutdatedMembers(t *testing.T) {
	rounds(t, 1, 1)
	const advice = "stop all nodes, upgrade them, and start them again"
	for _, release := range oldestReleases {
		t.Run(release.number, func(t *testing.T) {
			rounds(t, 1, 1)
			c := startOldCluster(t, release)
			first := c.nodes[2] // the others have all its counts, so a crash loses none

			// After a crash, the new release rebuilds the state before it asks the others.
			for _, end := range []func() error{first.Stop, first.kill} {
				c.must(end())
				c.checkRefusedBy(currentProgram, first, advice)
				first.Program = release.program(t)
				c.start()
				c.noneHalted()
				c.useAndCheck("going back")
			}

			joiner := c.add()
			joiner.Join = []string{first.Raft}
			c.must(joiner.start())
			c.must(await(harness.Patience, func() error {
				s, err := joiner.status()
				if err == nil && !strings.Contains(s.Joining, advice) {
					err = fmt.Errorf("a new node says %q about joining, want %q in it", s.Joining, advice)
				}
				return err
			}))
			c.remove(joiner)

			c.must(each(c.nodes, (*node).Stop))
			c.upgrade(c.nodes...)
			c.useAndCheck("the upgrade")
		})
	}
}

// A member that was forgotten in the upgrade halts, and keeps no other from restarting. Once it is upgraded too, it
// catches up, and what it has served meanwhile is billed.
func TestUpgradeOfForgottenMember(t *testing.T) {
	rounds(t, 1, 1)
	c := startOldCluster(t, oldestReleases[1])
	upgraded, forgotten := c.nodes[:2], c.nodes[2]
	c.must(each(c.nodes, (*node).Stop))
	c.upgrade(upgraded...)

	c.must(forgotten.start())
	c.must(await(harness.Patience, func() error {
		s, err := forgotten.status()
		if err == nil && s.Halted == "" {
			err = fmt.Errorf("%s applies changes, want it halted", forgotten.name)
		}
		return err
	}))
	c.billing.sendRequests("ada", "bob")

	c.must(upgraded[0].Stop())
	c.must(upgraded[0].start())
	s, err := upgraded[0].status()
	c.must(err)
	asksForUpgrade := func(m member) bool {
		return m.Address == forgotten.Raft && strings.Contains(m.Problem, "upgrade it")
	}
	if !slices.ContainsFunc(s.Members, asksForUpgrade) {
		t.Errorf("the members are %+v, want %s with the advice to upgrade it", s.Members, forgotten.name)
	}

	c.must(forgotten.Stop())
	c.upgrade(forgotten)
	c.noneHalted()
	c.useAndCheck("its upgrade")
}
