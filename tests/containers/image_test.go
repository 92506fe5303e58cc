package containers

import (
	"strings"
	"testing"
)

// withImages is [newClone] with the images of the manual, which it builds unless the engine has them.
func withImages(t *testing.T) (*shell, manual) {
	t.Helper()
	sh, m := newClone(t), readManual(t)
	if _, err := sh.try("docker image inspect dgate dgate:build-1 dgate:build-2 example/shop:1.0"); err != nil {
		buildImages(newClone(t), m)
	}
	return sh, m
}

// buildImages builds the Dockerfile without BuildKit, and then with it.
func buildImages(sh *shell, m manual) {
	sh.t.Helper()
	sh.run("export DOCKER_BUILDKIT=0")
	sh.run(m.build)
	sh.run(m.buildFirst)

	// The builders share no layers. So that BuildKit need not compile everything again, its stand-in for Go gets
	// the caches of the first build, but none of the results.
	sh.run(`
		docker build --target build --tag compiled .
		golang=$(grep -o 'golang:[^ ]*' Dockerfile)
		printf '%s\n' 'FROM compiled' 'WORKDIR /' 'RUN rm -r /src /made' | docker build --tag "$golang" -`)

	sh.run("docker build --tag example/shop:1.0 tests/containers/testdata/shop")
	sh.run("export DOCKER_BUILDKIT=1; cd deploy/compose/cluster")
	sh.run(m.buildSecond)
}

// The stand-in for the base image has no C library, so the programs run only if they are static.
func TestContainersBuild(t *testing.T) {
	sh, _ := withImages(t)

	for _, image := range []string{"dgate:build-1", "dgate:build-2"} {
		sh.want("docker run --rm "+image+" list-modules | grep -Fx http.handlers.dgate", "http.handlers.dgate")
		sh.want("docker image inspect --format '{{.Config.User}}' "+image, "65532:65532")

		help := sh.run("docker run --rm --entrypoint dgate-controller " + image + " --help 2>&1")
		if !strings.Contains(help, "dgate-controller run") {
			t.Errorf("the controller of %s printed %q, want its usage", image, help)
		}
	}
}

func TestContainersDockerRun(t *testing.T) {
	sh, m := withImages(t)
	sh.cleanUp("docker logs dgate", "docker rm --force dgate; docker volume rm dgate-data dgate-config")
	sh.run("export DGATE_ENCRYPTION_KEY=" + strings.Repeat("5a", 32))
	sh.save("Caddyfile", m.caddyfile)

	t.Log("the first start")
	sh.run(m.run)
	sh.await(status("localhost:8080/dgate/readyz"), "200")
	sh.run(m.status)
	sh.run("docker cp tests/deploy/testdata dgate:/srv; docker exec dgate caddy dgate apply -f testdata/hello.yaml")
	sh.want("curl --silent localhost:8080/hello", greeting)

	t.Log("a backup passes the check, also in a read-only container")
	sh.run(m.checkBackup)
	sh.run(replace(t, m.checkBackup, "--rm", "--rm --read-only --tmpfs /tmp"))
	sh.want("stat --format %a dgate.backup", "600")

	t.Log("the container stops cleanly, and the next one has its data")
	sh.want("docker stop dgate >/dev/null; docker wait dgate", "0")
	sh.run("docker rm dgate")
	sh.run(m.run)
	sh.await("curl --silent localhost:8080/hello", greeting)

	t.Log("a container serves a new project")
	sh.run("docker rm --force dgate")
	sh.run(m.initProject)
	sh.run(replace(t, m.run, "--name dgate", "--name dgate "+m.mountProject))
	sh.await(status("localhost:8080/hello/ada"), "200")

	t.Log("a reload reads the project again")
	sh.edit("shop/resources.yaml", "/hello/{name}", "/hi/{name}")
	sh.run(m.reload)
	sh.await(status("localhost:8080/hi/ada"), "200")
}
