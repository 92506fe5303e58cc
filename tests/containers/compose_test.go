package containers

import (
	"strings"
	"testing"
	"time"
)

// greeting is the response of tests/deploy/testdata/hello.yaml. It is a secret, so it needs the right encryption key.
const greeting = "the stored secret"

// startCompose follows the manual's first start, in a directory of deploy/compose, and adds the route /hello.
func startCompose(t *testing.T, directory string) (*shell, manual) {
	t.Helper()
	sh, m := withImages(t)
	sh.run("export tests=$PWD/tests")
	sh.cleanUp("docker compose logs --tail 15", "docker compose kill; docker compose down --volumes --timeout 0")

	cd, start, _ := strings.Cut(m.start, "\n")
	sh.run(replace(t, cd, "single", directory))
	sh.run(start)

	// Compose does not wait for the load balancer to find the nodes.
	sh.await(status("localhost:8081/dgate/readyz"), "200")
	sh.run(m.connect)
	sh.run(`dgate-cli apply -f "$tests/deploy/testdata/hello.yaml"`)
	sh.await("curl --silent localhost:8080/hello", greeting)
	return sh, m
}

// addShop adds the manual's application to compose.yaml, and saves its resources.
func addShop(sh *shell, m manual) {
	sh.t.Helper()
	sh.edit("compose.yaml", "\nservices:\n", "\nservices:\n"+m.application)
	sh.save("resources.yaml", m.resources)

	// The file's edition would not change the defaults for /hello, which it does not own.
	sh.run("dgate-cli namespace set default --safe-defaults")
}

// awaitShops waits until responses come from both containers of the application, which send their host names.
func awaitShops(sh *shell) {
	sh.t.Helper()
	want := sh.run("docker inspect --format '{{.Config.Hostname}}' $(docker compose ps --quiet shop) | sort")
	if len(strings.Fields(want)) != 2 {
		sh.t.Fatalf("the application has the containers %q, want two", want)
	}
	sh.await("for _ in {1..20}; do curl --silent localhost:8080; done | sort -u", want)
}

// checkAccess checks that the admin API needs the token, and that the site serves neither it nor the metrics.
func checkAccess(sh *shell) {
	sh.t.Helper()
	const routes = "/dgate/api/v1/route"
	sh.want(status(`--oauth2-bearer "$DGATE_ADMIN_TOKEN" localhost:8081`+routes), "200")
	sh.want(status("--oauth2-bearer wrong localhost:8081"+routes), "401")
	sh.want(status("localhost:8081"+routes), "401")
	sh.want(status(`--oauth2-bearer "$DGATE_ADMIN_TOKEN" localhost:8080`+routes), "404")
	sh.want(status("localhost:8080/metrics"), "404")
}

func TestContainersSingleNode(t *testing.T) {
	sh, m := startCompose(t, "single")
	checkAccess(sh)
	sh.run("docker run --rm --network dgate_default example/shop:1.0 wget -O /dev/null dgate:9180/metrics")

	t.Log("a new container has the data and the token of the old one")
	sh.run("docker compose down; docker compose up --detach --wait")
	sh.want("curl --silent localhost:8080/hello", greeting)
	checkAccess(sh)

	t.Log("requests reach both containers of an application")
	addShop(sh, m)
	sh.run(m.deploy)
	awaitShops(sh)

	t.Log("the route stops using an address that Docker has given to another container")
	const address = "docker inspect --format '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' "
	addresses := sh.run(address + "$(docker compose ps --quiet shop) | sort")
	sh.run("docker compose stop shop")
	stopped := time.Now()

	// Both addresses respond again, so no failed request can be the reason for a 503.
	sh.cleanUp("docker ps", "docker rm --force other1 other2")
	sh.run("for name in other1 other2; do docker run -d --name $name --network dgate_default example/shop:1.0; done")
	sh.want(address+"other1 other2 | sort", addresses)
	for other := range strings.FieldsSeq(addresses) {
		sh.await(status(other+":3000"), "200")
	}

	sh.await(status("localhost:8080"), "503")
	t.Logf("the addresses were dropped after %s", time.Since(stopped).Round(time.Second))

	sh.run("docker compose start shop")
	awaitShops(sh)
}

func TestContainersRestore(t *testing.T) {
	for directory, node := range map[string]string{"single": "dgate", "cluster": "dgate1"} {
		t.Run(directory, func(t *testing.T) {
			sh, m := startCompose(t, directory)
			changes := sh.run("git status --porcelain")

			sh.await("docker compose cp "+node+":/data/backups - | tar --list | grep -c '[.]backup$'", "1")
			sh.run(replace(t, m.backUp, "cp dgate:", "cp "+node+":"))
			sh.want("stat --format %a cluster-secret backups/*.backup", "600\n600\n600")

			t.Log("neither Git nor a build gets the copies")
			sh.want("git status --porcelain", changes)
			sh.want(`
				busybox=$(docker compose config --images secrets)
				printf '%s\n' "FROM $busybox" 'COPY . /src' | docker build --quiet --tag context --file - ../../.. >&2
				docker run --rm context find /src -name cluster-secret -o -name '*.backup' -o -name .env
				docker image rm context >&2`, "")

			t.Log("new volumes get the backup, and can decrypt it")
			sh.run("docker compose kill; docker compose down --volumes")
			sh.run(m.restoreSecret)
			sh.await(status("localhost:8080/hello"), "404")
			sh.run(m.connect)
			sh.run(m.restore)
			sh.await("curl --silent localhost:8080/hello", greeting)
		})
	}
}

func TestContainersClientAddresses(t *testing.T) {
	for _, directory := range []string{"single", "cluster"} {
		t.Run(directory, func(t *testing.T) {
			sh, _ := startCompose(t, directory)
			sh.run(`dgate-cli apply -f "$tests/containers/testdata/addresses.yaml"`)
			addOutsider(sh)
			outsider := func(curlArguments string) string { return "ip netns exec outside " + status(curlArguments) }

			t.Log("policies see the address of an IPv4 client, which cannot forge it or reach the admin API")
			sh.await(outsider("203.0.113.1:8080/outsider"), "200")
			sh.await(outsider("203.0.113.1:8080/private"), "403")
			sh.await(outsider("--header 'X-Forwarded-For: 10.0.0.1' 203.0.113.1:8080/private"), "403")
			sh.want(outsider("203.0.113.1:8081"), "000")

			t.Log("an IPv6 client, which would look private, cannot connect")
			sh.want(outsider("'[2001:db8::1]:8080/private'"), "000")
		})
	}
}

// addOutsider makes the network namespace "outside", which is another machine with public addresses.
func addOutsider(sh *shell) {
	sh.t.Helper()
	sh.cleanUp("ip address", "ip link delete outside; ip netns delete outside")
	sh.run(`
		ip netns add outside
		ip link add outside type veth peer name eth0 netns outside
		ip address add 203.0.113.1/24 dev outside
		ip address add 2001:db8::1/64 dev outside nodad
		ip link set outside up
		ip -netns outside address add 203.0.113.2/24 dev eth0
		ip -netns outside address add 2001:db8::2/64 dev eth0 nodad
		ip -netns outside link set eth0 up`)
}
