//go:build deploy

package deploy

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// composeService has the fields of `docker-compose config` that [project] implements.
type composeService struct {
	Image, Hostname, User string
	Command, Tmpfs        []string
	Environment           map[string]string
	ReadOnly              bool           `json:"read_only"`
	StopGracePeriod       string         `json:"stop_grace_period"`
	DependsOn             map[string]any `json:"depends_on"`
	Healthcheck           struct{ Test []string }
	Ports                 []struct {
		HostIP    string `json:"host_ip"`
		Published string
		Target    int
	}
	Volumes []struct {
		Type, Source, Target string
		ReadOnly             bool `json:"read_only"`
	}
}

// project runs the services of a Compose file as [container]s.
type project struct {
	t          *testing.T
	network    *network
	volumes    string
	services   map[string]composeService
	containers map[string]container
	processes  map[string]*process
}

func newProject(t *testing.T, name string) *project {
	t.Helper()
	out, err := run(
		"docker-compose", "--file", repository+"deploy/compose/"+name+"/compose.yaml", "config", "--format", "json",
	)
	check(t, err)
	var config struct{ Services map[string]composeService }
	check(t, json.Unmarshal([]byte(strings.ReplaceAll(out, "$$", "$")), &config))
	return &project{t, newNetwork(t), t.TempDir(), config.Services, map[string]container{}, map[string]*process{}}
}

// create makes a new container for a service, with a new address.
func (p *project) create(name string) container {
	t, s := p.t, p.services[name]
	t.Helper()
	c := dgateImage(t)
	if strings.HasPrefix(s.Image, "busybox:") {
		c = busyboxImage(t)
	}

	var err error
	c.Address, err = p.network.add()
	check(t, err)
	c.Hostname, c.ReadOnly = s.Hostname, s.ReadOnly
	if s.Command != nil {
		c.Cmd = s.Command
	}
	if s.User != "" {
		_, err := fmt.Sscanf(s.User, "%d:%d", &c.UID, &c.GID)
		check(t, err)
	}

	for key, value := range s.Environment {
		c.Env = append(c.Env, key+"="+value)
	}
	for _, target := range s.Tmpfs {
		dir := filepath.Join(t.TempDir(), "tmpfs")
		check(t, volumeDir(dir, 0, 0, os.ModeSticky|0o777))
		c.Mounts = append(c.Mounts, mount{dir, target, false})
	}

	for _, v := range s.Volumes {
		if v.Type == "volume" {
			// A new volume has the owner of the image's directory, if there is one.
			owner := 0
			if v.Target == "/data" {
				owner = c.UID
			}
			v.Source = filepath.Join(p.volumes, v.Source)
			check(t, volumeDir(v.Source, owner, owner, 0o755))
		}
		c.Mounts = append(c.Mounts, mount{v.Source, v.Target, v.ReadOnly})
	}

	p.containers[name] = c
	return c
}

// busyboxImage is made of this machine's BusyBox and C library.
func busyboxImage(t *testing.T) container {
	t.Helper()
	busybox, err := exec.LookPath("busybox")
	check(t, err)
	bin := t.TempDir()
	_, err = run(busybox, "--install", "-s", bin)
	check(t, err)

	c := container{Dir: "/", Mounts: []mount{{bin, "/bin", true}, {busybox, busybox, true}}}
	libraries, _ := filepath.Glob("/lib*")
	for _, dir := range libraries {
		c.Mounts = append(c.Mounts, mount{dir, dir, true})
	}
	return c
}

// start runs the jobs that a service depends on, and then the service.
func (p *project) start(names ...string) {
	p.t.Helper()
	for _, name := range names {
		for job := range p.services[name].DependsOn {
			_, err := output(p.create(job).command())
			check(p.t, err)
		}
		process, err := p.create(name).start(logFile(p.t, name))
		check(p.t, err)
		p.t.Cleanup(func() { process.stop(0) })
		p.processes[name] = process
		p.publish()
	}
}

func (p *project) stop(name string) {
	p.t.Helper()
	grace, err := time.ParseDuration(p.services[name].StopGracePeriod)
	check(p.t, err)
	check(p.t, p.processes[name].stop(grace))
	delete(p.processes, name)
	p.publish()
	check(p.t, p.network.remove(p.containers[name].Address))
}

func (p *project) publish() {
	names := map[string]string{}
	for name := range p.processes {
		names[name] = p.containers[name].Address
	}
	check(p.t, p.network.publish(names))
}

func (p *project) container(name string) container { return p.containers[name] }

func (p *project) healthcheck(name string) error {
	_, err := p.containers[name].exec(p.services[name].Healthcheck.Test[1:]...)
	return err
}

func (p *project) awaitHealthy(names ...string) {
	p.t.Helper()
	for _, name := range names {
		eventually(p.t, name+" to be healthy", func() error { return p.healthcheck(name) })
	}
}

// gateway returns the ports that a service publishes, and the token that the files' comments tell users to read.
func (p *project) gateway(name string) gateway {
	p.t.Helper()
	published := func(hostIP, port string) func() (string, error) {
		for _, mapping := range p.services[name].Ports {
			if mapping.HostIP == hostIP && mapping.Published == port {
				url := fmt.Sprintf("http://%s:%d", p.containers[name].Address, mapping.Target)
				return func() (string, error) { return url, nil }
			}
		}
		p.t.Fatalf("%s does not publish %s:%s", name, hostIP, port)
		return nil
	}

	token, err := p.create("secrets").exec("cat", "/run/secrets/dgate/admin-token")
	check(p.t, err)
	if len(token) != 64 {
		p.t.Fatalf("the token has %d characters", len(token))
	}

	g := gateway{p.t, published("", "8080"), published("127.0.0.1", "8081"), token}
	eventually(p.t, "the published ports", func() error {
		site, _ := g.site()
		admin, _ := g.admin()
		return errors.Join(request(p.t.Context(), "GET", site+"/dgate/readyz/traffic", nil, "", nil),
			request(p.t.Context(), "GET", admin+"/dgate/readyz", nil, "", nil))
	})

	return g
}

func TestComposeSingle(t *testing.T) {
	if !isolated(t) {
		return
	}
	p := newProject(t, "single")
	p.start("dgate")
	p.awaitHealthy("dgate")

	g := p.gateway("dgate")
	g.seed()
	g.checkAccess()
	check(t, request(t.Context(), "GET", "http://"+p.container("dgate").Address+":9180/metrics", nil, "", nil))
	eventually(t, "a backup", func() error {
		if found, _ := filepath.Glob(p.volumes + "/data/backups/*.backup"); len(found) == 0 {
			return fs.ErrNotExist
		}
		return nil
	})

	p.stop("dgate")
	p.start("dgate")
	p.awaitHealthy("dgate")
	again := p.gateway("dgate")
	site, _ := again.site()
	check(t, checkSeededRoute(site))
	if again.token != g.token {
		t.Error("the token has changed")
	}
}

func TestComposeCluster(t *testing.T) {
	if !isolated(t) {
		return
	}
	nodes := []string{"dgate1", "dgate2", "dgate3"}
	p := newProject(t, "cluster")
	p.start("balancer", "dgate1")
	awaitJoining(t, p.container, "dgate1", "1 of the 3 servers")
	if p.healthcheck("dgate1") == nil {
		t.Error("a node without a cluster is healthy")
	}

	p.start(nodes[1:]...)
	p.awaitHealthy(nodes...)
	id := awaitCluster(t, p.container, nodes...)
	g := p.gateway("balancer")
	g.seed()
	for _, name := range nodes {
		eventually(t, "the route", func() error {
			return checkSeededRoute("http://" + p.container(name).Address + ":8080")
		})
	}

	g.checkAccess()

	t.Log("policies see the client's address, and clients cannot forge it")
	g.cli("apply", "-f", "testdata/address.yaml")
	site, _ := g.site()
	eventually(t, "the route", func() error {
		return request(t.Context(), "GET", site+"/address", http.Header{"X-Forwarded-For": {"192.0.2.1"}}, "", nil)
	})

	t.Log("each node returns with a new address, the first also with an empty volume")
	g.underLoad(func() {
		for _, name := range nodes {
			p.stop(name)
			if name == "dgate1" {
				check(t, os.RemoveAll(p.volumes+"/data1"))
			}
			p.start(name)
			p.awaitHealthy(name)
			if got := awaitCluster(t, p.container, nodes...); got != id {
				t.Fatalf("the nodes are in cluster %s, want %s", got, id)
			}
		}
	})

	t.Log("a node that has left is unhealthy, and gets no admin requests")
	_, err := p.container("dgate3").exec("caddy", "dgate", "cluster", "leave")
	check(t, err)
	eventually(t, "dgate3 to be unhealthy", func() error {
		if p.healthcheck("dgate3") == nil {
			return errors.New("it is healthy")
		}
		return nil
	})

	admin, _ := g.admin()
	eventually(t, "the load balancer to skip dgate3", func() (err error) {
		for range 30 {
			err = errors.Join(err, request(t.Context(), "GET", admin+"/dgate/readyz/traffic", nil, "", nil))
		}
		return err
	})
}
