package browser

import (
	"fmt"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// Two users edit one route, each in the console of another node. Neither overwrites the other without being told.
func TestConsoleConflictsAcrossNodes(t *testing.T) {
	mark.Long(t)
	t.Parallel()
	b := newBrowser(t)
	leader := startMember(t, "gw1", "", "")
	follower := startMember(t, "gw2", "", "join "+leader.Raft)

	for name, story := range map[string]func(t *testing.T, c *harness.Caddy, first, second page, path string){
		"other-fields": nodesMergeFields,
		"same-field":   nodesDisputeField,
		"deletion":     nodesRecreateDeleted,
	} {
		for firstAt, nodes := range map[string][2]*harness.Caddy{
			"leader": {leader, follower}, "follower": {follower, leader},
		} {
			route := name + "-first-at-" + firstAt
			t.Run(route, func(t *testing.T) {
				path := "route/default/" + route
				put(t, leader, path, `{"paths": ["/`+route+`"], "use": [{"cache": {"ttl": "1m"}}]}`)
				story(t, leader, openFormAt(t, b, nodes[0], path), openFormAt(t, b, nodes[1], path), path)
			})
		}
	}
}

// openFormAt opens a resource in the console of a node from [startMember], once that node has it.
func openFormAt(t *testing.T, b tab, node *harness.Caddy, path string) page {
	t.Helper()
	g := fixture.Gateway{Caddy: node, T: t}
	g.Eventually(func() error {
		if got := get(t, node, path); !strings.Contains(got, `"version"`) {
			return fmt.Errorf("got %s, want %s", got, path)
		}
		return nil
	})

	p := openConsole(t, b, "http://127.0.0.1:"+node.Env()["HTTP_PORT"])
	p.openForm(path)
	return p
}

// saveTooLate saves a valid form that another save has outdated, and takes the offer to keep the edits.
func (p page) saveTooLate() {
	p.t.Helper()
	p.press(".beside .primary", "Save")
	p.see(".problems", "has changed since you opened it")
	p.press(".beside button", "Reload and keep my changes")
}

func nodesMergeFields(t *testing.T, c *harness.Caddy, first, second page, path string) {
	second.replace("cache.ttl", "2m")
	second.awaitValidForm()
	first.replace("paths[0]", "/moved/"+path)
	first.save()

	second.saveTooLate()
	second.holds("paths[0]", "/moved/"+path)
	second.await(`!document.querySelector(".beside").textContent.includes("Someone else")`)
	second.save()
	want(t, get(t, c, path), `"paths":["/moved/`+path+`"]`, `"ttl":"2m"`)
}

func nodesDisputeField(t *testing.T, c *harness.Caddy, first, second page, path string) {
	second.replace("cache.ttl", "2m")
	second.awaitValidForm()
	first.replace("cache.ttl", "3m")
	first.save()

	second.saveTooLate()
	second.see(".beside .warn", "Someone else also changed")
	want(t, get(t, c, path), `"ttl":"3m"`)
	second.save()
	want(t, get(t, c, path), `"ttl":"2m"`)
}

func nodesRecreateDeleted(t *testing.T, c *harness.Caddy, first, second page, path string) {
	second.replace("cache.ttl", "2m")
	second.awaitValidForm()
	first.press(".head button", "Delete")
	first.press("dialog button", "Delete")
	first.see(".notice", "is deleted")

	second.saveTooLate()
	second.see(".notice", "Someone has deleted this route")
	want(t, get(t, c, path), "404")
	second.press("button", "Create route")
	second.see(".notice", "is saved")
	want(t, get(t, c, path), `"ttl":"2m"`)
}
