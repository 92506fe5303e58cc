//go:build cluster

package cluster

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
)

// network is an Ethernet of its own on this machine, on which each node is alone in a network
// namespace. This process is on it too, and reaches all nodes whatever happens between them.
type network struct {
	t      testing.TB
	bridge string
	prefix string // the first three numbers of all addresses
	hosts  map[*node]*host
}

// host is what a node has there.
type host struct {
	number  int
	address string
	mac     string
	plug    string // the end of its cable that is in the bridge
}

// ownNamespace is set in the environment once this process has its own network namespace.
const ownNamespace = "DGATE_OWN_NETWORK"

// leaveMachineNetwork executes this process again in a new network namespace, if the machine allows that.
// An address that appears in the machine's namespace would disturb other programs: Chromium aborts its
// requests with ERR_NETWORK_CHANGED.
func leaveMachineNetwork() error {
	if os.Getenv(ownNamespace) != "" {
		return nil
	}

	canLeave := run("unshare", "--net", "ip", "link", "set", "lo", "up") == nil
	if !canLeave {
		return nil // the tests that need a network are skipped
	}

	self, err := os.Executable()
	if err != nil {
		return err
	}

	const script = `exec unshare --net sh -c 'ip link set lo up && exec "$@"' sh "$@"`
	command := append([]string{"sh", "-c", script, "sh", self}, os.Args[1:]...)
	return syscall.Exec("/bin/sh", command, append(os.Environ(), ownNamespace+"=1"))
}

// newNetwork makes an empty network, which is gone after the test. Without the means for it the test
// is skipped.
func newNetwork(t testing.TB) *network {
	t.Helper()
	if os.Getenv(ownNamespace) == "" {
		t.Skip("needs a network namespace: root on Linux, and the commands unshare and ip")
	}

	removeLeftovers()

	number := networks.Add(1)
	w := &network{
		t:      t,
		bridge: fmt.Sprintf("%s%s-%d", mark, strconv.FormatInt(int64(os.Getpid()), 36), number),
		prefix: fmt.Sprintf("198.%d.%d", 18+number/256%2, number%256), // 198.18.0.0/15 is for tests of networks
		hosts:  map[*node]*host{},
	}

	if out, err := exec.Command("ip", "link", "add", w.bridge, "type", "bridge").CombinedOutput(); err != nil {
		t.Skipf("needs a bridge: %v: %s", err, out)
	}
	t.Cleanup(func() { _ = exec.Command("ip", "link", "del", w.bridge).Run() })
	w.ip("addr", "add", w.prefix+".1/24", "dev", w.bridge)
	w.ip("link", "set", w.bridge, "up")
	return w
}

// mark begins the names of what is made here; the process that has made it follows, in 36 digits, as
// a name of a network device has at most 15 letters.
const mark = "dgf"

// networks counts those of this process.
var networks atomic.Int64

// removeLeftovers removes the namespaces of nodes whose test process was killed.
func removeLeftovers() {
	owned := func(name string) bool {
		owner, _, ok := strings.Cut(strings.TrimPrefix(name, mark), "-")
		pid, err := strconv.ParseInt(owner, 36, 32)
		return ok && err == nil && errors.Is(syscall.Kill(int(pid), 0), syscall.ESRCH)
	}

	spaces, _ := filepath.Glob("/run/netns/" + mark + "*")
	for _, space := range spaces {
		if name := filepath.Base(space); owned(name) {
			_ = exec.Command("ip", "netns", "del", name).Run()
		}
	}
}

// ip runs the command of that name.
func (w *network) ip(args ...string) {
	w.t.Helper()
	if err := run("ip", args...); err != nil {
		w.t.Fatal(err)
	}
}

func run(name string, args ...string) error {
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, out)
	}
	return nil
}

// attach gives a node its place in the network.
func (w *network) attach(n *node) {
	w.t.Helper()
	h := &host{number: len(w.hosts) + 2}
	h.address = fmt.Sprintf("%s.%d", w.prefix, h.number)
	h.mac = fmt.Sprintf("02:d9:00:00:00:%02x", h.number)
	h.plug = fmt.Sprintf("%sp%d", w.bridge, h.number)
	n.space = fmt.Sprintf("%s-%d", w.bridge, h.number)
	w.ip("netns", "add", n.space)
	w.t.Cleanup(func() { _ = exec.Command("ip", "netns", "del", n.space).Run() })
	w.ip("link", "add", h.plug, "type", "veth", "peer", "name", "eth0", "address", h.mac, "netns", n.space)
	w.ip("link", "set", h.plug, "master", w.bridge, "up")
	w.ip("-n", n.space, "link", "set", "lo", "up")
	w.ip("-n", n.space, "link", "set", "eth0", "up")
	w.ip("-n", n.space, "addr", "add", h.address+"/24", "dev", "eth0")

	w.hosts[n] = h
	n.Host = h.address
	n.Inside(h.address, w.prefix+".1", "ip", "netns", "exec", n.space)
}

// nobody is the address of a network card that is in no computer here.
const nobody = "02:d9:ff:ff:ff:ff"

// drop loses all that from sends to to, without a word to anybody.
func (w *network) drop(from, to *node) {
	w.t.Helper()
	w.setNeighbour(from, to, nobody)
}

// pass ends a drop.
func (w *network) pass(from, to *node) {
	w.t.Helper()
	w.setNeighbour(from, to, w.hosts[to].mac)
}

// setNeighbour says which network card has the address of a node, as another sees it.
func (w *network) setNeighbour(from, to *node, mac string) {
	w.t.Helper()
	w.ip("-n", from.space, "neigh", "replace", w.hosts[to].address, "lladdr", mac, "dev", "eth0", "nud", "permanent")
}

// cut loses all between nodes of different groups.
func (w *network) cut(groups ...[]*node) {
	w.t.Helper()
	w.eachPair(groups, w.drop)
}

// heal ends all that has been cut and dropped.
func (w *network) heal() {
	w.t.Helper()
	for from := range w.hosts {
		for to := range w.hosts {
			if from != to {
				w.pass(from, to)
			}
		}
	}
}

// eachPair calls f for each two nodes of different groups, both ways.
func (w *network) eachPair(groups [][]*node, f func(from, to *node)) {
	for i, one := range groups {
		for j, other := range groups {
			if i == j {
				continue
			}
			for _, from := range one {
				for _, to := range other {
					f(from, to)
				}
			}
		}
	}
}

// limit makes the cable of a node slow, both ways; "" makes it fast again.
func (w *network) limit(n *node, rate string) {
	w.t.Helper()
	h := w.hosts[n]
	for _, space := range [][]string{{h.plug}, {"eth0", n.space}} {
		args := []string{
			"qdisc", "replace", "dev", space[0], "root", "tbf", "rate", rate, "burst", "16kb", "latency", "400ms",
		}
		if rate == "" {
			args = []string{"qdisc", "del", "dev", space[0], "root"}
		}

		name := "tc"
		if len(space) == 2 {
			name, args = "ip", append([]string{"netns", "exec", space[1], "tc"}, args...)
		}
		if err := run(name, args...); err != nil {
			w.t.Skipf("needs the command tc and the queue tbf: %v", err)
		}
	}
}

// blockPort silently drops what the other nodes send to the cluster port of a node, as a firewall would.
func (w *network) blockPort(to *node) (unblock func()) {
	w.t.Helper()
	_, port, _ := strings.Cut(to.Raft, ":")
	rules := func(verb string) {
		for from := range w.hosts {
			if from != to {
				w.ip(
					"-n", from.space, "neigh", "replace", w.prefix+".254", "lladdr", nobody, "dev", "eth0", "nud",
					"permanent",
				)
				w.ip("-n", from.space, "route", "replace", "default", "via", w.prefix+".254", "table", "7")
				w.ip("-n", from.space, "rule", verb, "to", w.hosts[to].address, "dport", port, "table", "7")
			}
		}
	}

	rules("add")
	return func() { rules("del") }
}
