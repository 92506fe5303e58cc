//go:build deploy

package deploy

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"
)

// testAddress is where containers reach the test.
const testAddress = "10.1.0.1"

// namesDir has the hosts file of all containers. It stands in for the DNS server of Kubernetes or Docker.
const namesDir = "/run/names"

// network is a bridge between the test and the containers.
type network struct{ hosts atomic.Int32 }

// newNetwork may only be called by a test that is [isolated].
func newNetwork(t *testing.T) *network {
	t.Helper()
	check(t, unix.Mount("tmpfs", "/run", "tmpfs", 0, "")) // for /run/netns
	check(t, os.Mkdir(namesDir, 0o755))
	check(t, ip("link set lo up", "link add bridge0 address 02:00:00:00:00:01 type bridge",
		"addr add "+testAddress+"/16 dev bridge0", "link set bridge0 up", "route add local "+balancerRange+" dev lo"))
	return &network{}
}

// add creates a network namespace that is named after its address. No address is used twice.
func (n *network) add() (address string, err error) {
	number := n.hosts.Add(1) + 1
	address = fmt.Sprintf("10.1.%d.%d", number/256, number%256)
	inside := "-n " + address + " "
	return address, ip("netns add "+address,
		fmt.Sprintf("link add veth%d master bridge0 up type veth peer name eth0 netns %s", number, address),
		inside+"link set lo up", inside+"link set eth0 up", inside+"addr add "+address+"/16 dev eth0",
		inside+"route add "+balancerRange+" via "+testAddress)
}

// remove makes an address unreachable, like that of a deleted pod.
func (n *network) remove(address string) error {
	return ip("-n "+address+" link del eth0", "netns del "+address)
}

// publish replaces the names that containers can resolve. Spaces separate the addresses of one name.
func (n *network) publish(addresses map[string]string) error {
	var hosts strings.Builder
	hosts.WriteString("127.0.0.1 localhost\n")
	for name, list := range addresses {
		for address := range strings.FieldsSeq(list) {
			fmt.Fprintln(&hosts, address, name)
		}
	}

	next := filepath.Join(namesDir, "next")
	if err := os.WriteFile(next, []byte(hosts.String()), 0o644); err != nil {
		return err
	}
	return os.Rename(next, filepath.Join(namesDir, "hosts"))
}

func ip(commands ...string) error {
	for _, command := range commands {
		if _, err := run("ip", strings.Fields(command)...); err != nil {
			return err
		}
	}
	return nil
}
