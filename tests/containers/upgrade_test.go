package containers

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"
)

// underLoad runs f while four clients request /hello. No request may fail.
func underLoad(t *testing.T, f func()) {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()

	for range 4 {
		clients.Go(func() {
			sent := 0
			for tick := time.Tick(50 * time.Millisecond); ctx.Err() == nil; <-tick {
				sent++
				if err := getGreeting(); err != nil {
					t.Errorf("request %d: %v", sent, err)
					return
				}
			}
			t.Logf("%d requests, none failed", sent)
		})
	}

	f()
}

func getGreeting() error {
	client := http.Client{Timeout: time.Minute}
	response, err := client.Get("http://127.0.0.1:8080/hello")
	if err != nil {
		return err
	}
	defer response.Body.Close()

	body, err := io.ReadAll(response.Body)
	if err == nil && string(body) != greeting {
		err = fmt.Errorf("got %s with %q, want %q", response.Status, body, greeting)
	}
	return err
}

func TestContainersUpgrade(t *testing.T) {
	const (
		nodes    = "$(docker compose ps --quiet dgate1 dgate2 dgate3)"
		balancer = "$(docker compose ps --quiet balancer)"
		images   = "docker inspect --format '{{.Config.Image}}' "
		starts   = "docker inspect --format '{{.Id}} {{.State.StartedAt}}' "
	)

	// The first start has only DGATE_IMAGE in .env, like an installation of an earlier release.
	sh, m := startCompose(t, "cluster")
	checkAccess(sh)
	sh.want(images+balancer, "dgate:build-1")
	balancerStart := sh.run(starts + balancer)

	underLoad(t, func() {
		t.Log("the upgrade replaces all nodes")
		sh.save(".env", m.upgradeEnv)
		sh.run(m.upgrade)
		sh.want(images+nodes, strings.TrimSpace(strings.Repeat("dgate:build-2\n", 3)))
		nodeStarts := sh.run(starts + nodes)

		t.Log("deploying an application restarts nothing else, even without the service's name")
		addShop(sh, m)
		sh.run(m.deploy)
		awaitShops(sh)
		sh.run("docker compose up --detach --wait")
		sh.want(starts+balancer, balancerStart)
		sh.want(starts+nodes, nodeStarts)
	})

	t.Log("the load balancer can be upgraded by itself")
	sh.edit(".env", "DGATE_BALANCER_IMAGE=dgate:build-1", "DGATE_BALANCER_IMAGE=dgate:build-2")
	sh.run(m.replaceBalancer)
	sh.want(images+balancer, "dgate:build-2")
	eventually(t, "the new load balancer", getGreeting)
}

func TestContainersLostNode(t *testing.T) {
	sh, _ := startCompose(t, "cluster")

	t.Log("a node with an empty volume rejoins, and gets the data")
	underLoad(t, func() {
		sh.run(`
			docker compose rm --stop --force dgate1
			docker volume rm dgate-cluster_data1
			docker compose up --detach --wait --no-deps dgate1`)
	})
	sh.await("docker run --rm --network dgate-cluster_default example/shop:1.0 wget -O - dgate1:8080/hello", greeting)

	t.Log("a node that has left is unhealthy, and gets no admin requests")
	eventually(t, "dgate3 to leave", func() error {
		_, err := sh.try("docker compose exec -T dgate3 caddy dgate cluster leave")
		return err
	})
	sh.await("docker compose ps --format '{{.Health}}' dgate3", "unhealthy")
	sh.want("for _ in {1..30}; do "+status("localhost:8081/dgate/readyz/traffic")+"; echo; done | sort -u", "200")
}
