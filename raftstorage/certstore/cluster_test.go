package certstore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"testing"
	"time"

	"github.com/caddyserver/certmagic"

	"github.com/dgate-io/caddy-dgate/internal/store/keyring"
	"github.com/dgate-io/caddy-dgate/raftstorage"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/waittest"
	"github.com/dgate-io/caddy-dgate/raftstorage/peer"
)

// openOnThreeNodes makes storages on three nodes of a cluster, which have the same encryption key.
func openOnThreeNodes(t *testing.T) ([]*Storage, []*counting) {
	t.Helper()
	secret, kek := peer.NewSecret(), keyring.NewKEK()
	var storages []*Storage
	var nodes []*counting

	for i := range 3 {
		cluster := &raftstorage.Cluster{NodeName: fmt.Sprint("node", i), Listen: "127.0.0.1:0", Secret: secret}
		if i > 0 {
			cluster.Join = []string{nodes[0].Status().Address}
		}

		n := &counting{Node: raftstorage.New(raftstorage.Config{Dir: t.TempDir(), Cluster: cluster})}
		if err := n.Open(t.Context()); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = n.Close(context.Background()) }) // the last ones have no quorum
		nodes = append(nodes, n)
		storages = append(storages, New(n, keyring.New(n, keyring.Source{
			Keys: func() []*keyring.KEK { return []*keyring.KEK{kek} },
		})))
	}

	waittest.Until(t, "three nodes vote", func() bool {
		members, err := nodes[0].Members(t.Context())
		voters := 0
		for _, m := range members {
			if m.Role == raftstorage.Voter {
				voters++
			}
		}
		return err == nil && voters == 3
	})

	return storages, nodes
}

// TestNodesShareValuesAndLocks stores on one node and loads on another, and locks across them.
func TestNodesShareValuesAndLocks(t *testing.T) {
	t.Parallel()
	storages, nodes := openOnThreeNodes(t)
	for i := range 30 {
		from, to := storages[i%3], storages[(i+1)%3]
		key := fmt.Sprintf("acme/le/challenge_tokens/%d.json", i)
		store(t, from, key, key)
		if got := load(t, to, key); got != key { // at once, as the CA would ask
			t.Errorf("node %d: %q", (i+1)%3, got)
		}
		if err := to.Delete(t.Context(), key); err != nil {
			t.Error(err)
		}
		if _, err := from.Load(t.Context(), key); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("deleted by another node: %v", err)
		}
	}

	store(t, storages[1], "certificates/le/a/a.key", "secret")
	for i, n := range nodes {
		if err := n.Barrier(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := load(t, storages[i], "certificates/le/a/a.key"); got != "secret" {
			t.Errorf("node %d: %q", i, got)
		}
	}

	var orders int
	var wg sync.WaitGroup
	for _, s := range storages {
		wg.Go(func() {
			if err := s.Lock(t.Context(), "issue_cert_b"); err != nil {
				t.Error(err)
				return
			}
			if !s.Exists(t.Context(), "certificates/le/b/b.crt") {
				orders++
				store(t, s, "certificates/le/b/b.crt", "b")
			}
			if err := s.Unlock(t.Context(), "issue_cert_b"); err != nil {
				t.Error(err)
			}
		})
	}

	wg.Wait()
	if orders != 1 {
		t.Errorf("%d nodes ordered a certificate", orders)
	}
}

// TestLostNodes goes on when one and then two of three nodes are gone.
func TestLostNodes(t *testing.T) {
	t.Parallel()
	takesLong(t)
	storages, nodes := openOnThreeNodes(t)
	store(t, storages[1], "certificates/le/a/a.key", "secret")

	// One that stops in the middle of an order gives it up.
	if err := storages[0].Lock(t.Context(), "issue_cert_c"); err != nil {
		t.Fatal(err)
	}

	closeNode(t, nodes[0])
	if err := storages[1].Lock(t.Context(), "issue_cert_c"); err != nil {
		t.Error(err)
	}
	store(t, storages[1], "certificates/le/c/c.crt", "c")

	// Without a quorum what is known is served, and what is not fails.
	closeNode(t, nodes[2])
	if got := load(t, storages[1], "certificates/le/a/a.key"); got != "secret" {
		t.Errorf(`Load without a quorum = %q, want "secret"`, got)
	}
	if list, err := storages[1].List(t.Context(), "certificates", true); err != nil || len(list) != 5 {
		t.Errorf("List without a quorum = %v, %v, want 5 keys", list, err)
	}

	steps := map[string]func(s certmagic.Storage) error{
		"store": func(s certmagic.Storage) error { return s.Store(t.Context(), "x.crt", nil) },
		"lock":  func(s certmagic.Storage) error { return s.Lock(t.Context(), "y") },
	}
	for name, step := range steps {
		if err := step(storages[1]); err == nil {
			t.Errorf("%s works without a quorum", name)
		}
	}

	var wg sync.WaitGroup
	waiting, cancel := context.WithTimeout(t.Context(), 7*time.Second)
	defer cancel()
	for name, step := range map[string]func() error{
		"the lock of an order":   func() error { return storages[1].Lock(waiting, "issue_cert_d") },
		"the lock of its folder": func() error { return storages[1].Lock(waiting, "folder_d") },
		"a certificate to store": func() error { return storages[1].Store(waiting, "certificates/le/d/d.crt", nil) },
		"what no longer may work": func() error {
			return storages[1].RenewLockLease(waiting, "issue_cert_none", time.Minute)
		},
	} {
		wg.Go(func() {
			err := step()
			if patient := errors.Is(err, context.DeadlineExceeded); err == nil ||
				patient != (name != "what no longer may work") {
				t.Errorf(
					"%s without a quorum = %v, want DeadlineExceeded from Lock and Store, another error from a renewal",
					name,
					err,
				)
			}
		})
	}

	wg.Wait()
	_ = storages[1].Unlock(t.Context(), "issue_cert_c") // it cannot, and is lost later
}
