//go:build cluster

package cluster

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// volatileDisk gives a node an ext4 file system of its own, for [node.cutPower]. After an error, the node has an
// ordinary directory.
func (n *node) volatileDisk(t testing.TB) error {
	t.Helper()
	n.DataDir = filepath.Join(t.TempDir(), "disk")
	err := errors.Join(run("truncate", "-s", "512M", n.image()), run("mkfs.ext4", "-q", n.image()), n.mount())
	if err != nil {
		return err
	}

	n.ext4 = true
	t.Cleanup(func() {
		if err := errors.Join(n.end(), n.unmount()); err != nil {
			t.Error(err)
		}
	})
	return nil
}

func (n *node) image() string { return n.DataDir + ".img" }

func (n *node) mount() error {
	return errors.Join(os.Mkdir(n.DataDir, 0o700), run(
		"mount", "-o", "loop,noauto_da_alloc,noinit_itable", n.image(), n.DataDir,
	))
}

// unmount also removes the mount point, which detaches its copies in the mount namespaces of other nodes.
func (n *node) unmount() error {
	return errors.Join(run("umount", "--lazy", n.DataDir), os.Remove(n.DataDir))
}

// shutDownDisk makes the file system that is mounted at dir stop without writing its cache or its journal.
func shutDownDisk(dir string) error {
	const ext4Shutdown, noLogFlush = 0x8004587d, 2
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	var disk, parent unix.Stat_t
	if err := errors.Join(unix.Fstat(int(f.Fd()), &disk), unix.Stat(filepath.Dir(dir), &parent)); err != nil {
		return err
	}

	if disk.Dev == parent.Dev {
		return fmt.Errorf("%s is not a mount point", dir)
	}
	return unix.IoctlSetPointerInt(int(f.Fd()), ext4Shutdown, noLogFlush)
}

// dropUnsynced discards what has not been synced to the node's image, if it has one.
func (n *node) dropUnsynced() error {
	if !n.ext4 {
		return nil
	}
	unsynced := filepath.Join(n.DataDir, "unsynced")
	if err := errors.Join(os.WriteFile(unsynced, []byte("lost"), 0o600), shutDownDisk(n.DataDir)); err != nil {
		return err
	}

	// A copy gets a new loop device, even if the old one has not been released yet.
	err := errors.Join(
		n.unmount(), run("cp", "--sparse=always", n.image(), n.image()+".new"), os.Rename(n.image()+".new", n.image()),
		n.mount(),
	)
	if err != nil {
		return err
	}
	if data, _ := os.ReadFile(unsynced); string(data) == "lost" {
		return errors.New("an unsynced write has survived the power cut")
	}

	return nil
}

// cutPower kills a node, and drops all that it has not synced.
func (n *node) cutPower() error {
	return errors.Join(n.kill(), n.dropUnsynced())
}

// addEdge makes the place for an edge that joins the nodes so far.
func (c *cluster) addEdge() *node {
	edge := c.add()
	edge.Role = "edge"
	for _, n := range c.others(edge) {
		edge.Join = append(edge.Join, n.Raft)
	}
	return edge
}

// revocations checks that a node never accepts a revoked key again once it has rejected it. It needs the route /keyed
// and the consumer ada with quotaKey.
type revocations struct {
	c        *cluster
	count    int
	rejected map[*node][]string
}

// revoke creates and revokes a key, and returns as soon as the nodes reject it.
func (r *revocations) revoke(nodes []*node) {
	r.count++
	path, key := fmt.Sprint("/api/v1/key/default/leaked", r.count), fmt.Sprint("a-key-that-has-leaked-", r.count)
	change := func(method, body string, want int) {
		r.c.must(await(harness.Patience, func() error {
			a, err := r.c.awaitLeader().askOK(method, path, body)
			if a != nil && a.status == http.StatusNotFound { // an earlier attempt has deleted it
				return nil
			}
			return err
		}))
		r.c.must(each(nodes, func(n *node) error {
			return await(harness.Patience, func() error { return n.expect("/keyed", key, want) })
		}))
	}

	change(http.MethodPut, fmt.Sprintf(`{"consumer": "ada", "value": %q}`, key), http.StatusOK)
	if r.count%2 == 0 {
		for _, n := range nodes {
			_, err := n.askOK(http.MethodPost, "/cluster/snapshot", "") // which has the key
			r.c.must(err)
		}
	}

	change(http.MethodDelete, "", http.StatusUnauthorized)
	for _, n := range nodes {
		r.rejected[n] = append(r.rejected[n], key)
	}
}

// check expects that a node serves a valid key, and none that it has rejected.
func (r *revocations) check(n *node) error {
	err := n.expect("/keyed", quotaKey, http.StatusOK)
	for _, key := range r.rejected[n] {
		err = errors.Join(err, n.expect("/keyed", key, http.StatusUnauthorized))
	}
	return err
}

// cutPower cuts the power of nodes right after a revocation, and checks them while each is alone.
func (r *revocations) cutPower(nodes ...*node) {
	r.revoke(nodes)
	r.c.must(each(nodes, (*node).cutPower))
	r.c.net.cut(append(slices.Collect(slices.Chunk(nodes, 1)), r.c.others(nodes...))...)
	r.c.must(each(nodes, (*node).start))
	r.c.must(each(nodes, r.check))
	r.c.net.heal()
}

func (n *node) expect(path, key string, want int) error {
	status, body, err := n.request(path, key)
	if err == nil && status != want {
		err = fmt.Errorf("%s responds to %s with the key %q: %d %s, want %d", n.name, path, key, status, body, want)
	}
	return err
}

// TestPowerCut cuts the power of voters and an edge, with and without a snapshot. No other write follows the
// revocation, so no later sync can save it.
func TestPowerCut(t *testing.T) {
	count := rounds(t, 2, 40)
	c := &cluster{t: t, net: newNetwork(t)}
	c.grow(3)
	c.addEdge()

	for _, n := range c.nodes {
		if err := n.volatileDisk(t); err != nil {
			t.Skip(err)
		}
	}

	c.must(each(c.nodes, (*node).start))
	c.awaitComplete(3)
	c.put("consumer/default/ada", map[string]any{})
	c.put("key/default/quota", map[string]any{"consumer": "ada", "value": quotaKey})
	c.putKeyedRoute()
	r := &revocations{c: c, rejected: map[*node][]string{}}

	for range count {
		r.cutPower(c.nodes...)
		c.awaitComplete(3)
		c.awaitSameState()
	}
}
