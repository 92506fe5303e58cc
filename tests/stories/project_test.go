package stories

import (
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/change/changetest"
	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// hasMembers fails unless a gateway has exactly these resources, apart from documents, the namespace default and the
// consumer outsider.
func hasMembers(c *harness.Caddy, objs []resource.Object) error {
	want := map[resource.Key]string{
		resource.InitialNamespace().Key():                          "",
		{Kind: "consumer", Namespace: "default", Name: "outsider"}: "",
	}

	for _, obj := range objs {
		if obj.Key().Kind != "document" { // one that stayed would keep its collection
			want[obj.Key()] = "shop"
		}
	}

	got := map[resource.Key]string{}
	for _, kind := range resource.KindNames() {
		if kind == "document" {
			continue
		}
		answer, err := harness.Get(c.Admin + "/dgate/api/v1/" + kind + "?namespace=*")
		if err != nil {
			return err
		}

		var list struct {
			Data []struct{ Namespace, Name, Project string }
		}
		if err := json.Unmarshal([]byte(answer.Body), &list); err != nil {
			return err
		}

		for _, one := range list.Data {
			got[resource.Key{Kind: kind, Namespace: one.Namespace, Name: one.Name}] = one.Project
		}
	}

	if diff := cmp.Diff(want, got); diff != "" {
		return errors.New("(-want +got):\n" + diff)
	}
	return nil
}

func (p *project) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *project) cli(c *harness.Caddy, line string) error {
	out, err := c.Command(p.t.Context(), "dgate-cli", strings.Fields(line)...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w\n%s", line, err, out)
	}
	return nil
}

// caddyWithProject returns a Caddy that has not started, and an empty project.
func caddyWithProject(t *testing.T) (*harness.Caddy, *project) {
	t.Helper()
	c := harness.New(t, "")
	p := &project{t: t, dir: t.TempDir(), site: c.Site, log: filepath.Join(c.Dir, "dev.log")}
	p.save("shop.yaml", "project: shop")
	return c, p
}

func (p *project) start(c *harness.Caddy, options string) {
	p.t.Helper()
	p.must(c.Write("{\nadmin {$ADMIN_ADDR}\ndgate {\n" + options + "\n}\n}\n"))
	p.must(c.Start())
}

func TestProjectWriters(t *testing.T) {
	mark.Thorough(t)
	mark.Racing(t)
	t.Parallel()
	for i, writer := range []string{"dev", "restart", "reload", "rehearsal", "canary"} {
		rnd := seedtest.Rand(1, uint64(i))
		t.Run(writer, func(t *testing.T) {
			t.Parallel()
			c, p := caddyWithProject(t)
			switch writer {
			case "dev":
				defer p.serve(c)()
			case "restart", "reload":
				p.start(c, "resources "+p.dir)
			default:
				p.start(c, "")
			}

			p.must(harness.Await(func() error { return p.cli(c, "consumer create outsider") }))
			var before []resource.Object
			for range 4 {
				objs := changetest.RandomProject(rnd)
				p.save("shop.yaml", changetest.ProjectFile(t, objs))
				switch writer {
				case "dev":
					p.must(harness.Await(func() error { return hasMembers(c, objs) }))
				case "restart":
					p.must(c.Restart())
				case "reload":
					p.must(c.Reload())
				case "rehearsal":
					t.Log(p.cli(c, "apply --prune --rehearse 1s -f "+p.dir)) // without traffic, it is inconclusive
				case "canary":
					p.must(p.cli(c, "apply --prune --canary 50% -f "+p.dir))
				}
				if writer == "rehearsal" || writer == "canary" {
					p.must(hasMembers(c, before))
					p.must(p.cli(c, "candidate promote"))
				}

				p.must(hasMembers(c, objs))
				before = objs
			}
		})
	}
}

// Each version reaches only one node. Another then reloads the files that it still has.
func TestProjectInCluster(t *testing.T) {
	mark.Thorough(t)
	mark.Racing(t)
	t.Parallel()
	rnd := seedtest.Rand(1, 2)
	var nodes [3]*harness.Caddy
	var files [3]*project
	var peers []string
	for i := range nodes {
		nodes[i], files[i] = caddyWithProject(t)
		peers = append(peers, nodes[i].Env()["RAFT_ADDR"])
	}

	for i, c := range nodes {
		files[i].start(c, fmt.Sprintf(
			"resources %s\ncluster {\nlisten {$RAFT_ADDR}\njoin %s\nexpect 3\nadvertise {$RAFT_ADDR}\nsecret %s\n}",
			files[i].dir, strings.Join(peers, " "), "a-secret-of-the-cluster-0123456789abcdef",
		))
	}

	p := files[0]
	for _, c := range nodes {
		p.must(harness.Await(func() error {
			return errors.Join(p.cli(c, "consumer create outsider"), c.ForceReload())
		}))
	}

	for step := range 4 {
		objs, updated := changetest.RandomProject(rnd), step%3
		files[updated].save("shop.yaml", changetest.ProjectFile(t, objs))
		for _, c := range []*harness.Caddy{nodes[updated], nodes[(updated+1)%3]} {
			p.must(c.ForceReload())
			p.must(harness.Await(func() error { return hasMembers(c, objs) }))
		}
	}
}
