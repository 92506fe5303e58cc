package translate

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Only a reload makes Caddy open a port. So the chart opens spare ports from these numbers on, and each Gateway's
// Service maps the ports of its listeners to some of them.
const (
	firstHTTPPort  = 10000
	firstHTTPSPort = 11000
	// MaxSparePorts keeps the two ranges apart.
	MaxSparePorts = firstHTTPSPort - firstHTTPPort
)

// Port is a port of a Gateway's Service.
type Port struct {
	Protocol string // HTTP or HTTPS
	// Number is the port of the listeners, and Target the spare port of the nodes.
	Number, Target int32
}

// PortUser identifies a port of a Gateway.
type PortUser struct {
	Namespace, Protocol string
	Number              int32
}

// Ports has the present or last user of each spare port that has had one.
type Ports map[int32]PortUser

// portSet has one bit for each element of [Gateway.Ports].
type portSet uint64

// maxPorts is the number of bits in a [portSet]. Only a Gateway with ListenerSets can ask for more ports.
const maxPorts = 64

// assignPorts gives a spare port to each listener that has a usable protocol, and returns the new users of the spare
// ports. It starts from t.Ports, the result of the previous translation. A listener keeps its port even while it is
// invalid, because a Service without ports would lose its address. A listener for which no port is left is refused.
func (t *translation) assignPorts(gateways []*gateway) Ports {
	ports := Ports{}
	currentUsers := map[PortUser]bool{}
	maps.Copy(ports, t.Ports)

	for _, g := range gateways {
		for _, l := range g.listeners {
			if l.refusal == nil {
				currentUsers[g.portUser(l)] = true
			}
		}
	}

	for _, g := range gateways {
		for _, l := range g.listeners {
			if l.refusal == nil {
				l.refusal = g.assignPort(l, ports, currentUsers)
			}
		}
		slices.SortFunc(g.Ports, func(a, b Port) int { return int(a.Number - b.Number) })
	}
	return ports
}

// assignPort gives l a spare port, and records it in ports and g.Ports. If none is available, it returns the reason.
func (g *gateway) assignPort(l *listener, ports Ports, currentUsers map[PortUser]bool) *problem {
	user := g.portUser(l)
	target, ok := ports.choosePort(user, currentUsers, int32(g.SparePorts))
	if !ok {
		return problemf(
			"PortUnavailable", "all %d %s ports of the nodes are in use: raise the chart's controller.ports",
			g.SparePorts, l.Protocol,
		)
	}

	port := Port{Protocol: user.Protocol, Number: l.Port, Target: target}
	if len(g.Ports) == maxPorts && !slices.Contains(g.Ports, port) {
		return problemf("PortUnavailable", "a Gateway can have %d ports: use one that it has", maxPorts)
	}

	ports[target] = user
	l.port = port
	g.Ports = appendUnique(g.Ports, port)
	return nil
}

func (g *gateway) portUser(l *listener) PortUser {
	return PortUser{Namespace: g.Namespace, Protocol: string(l.Protocol), Number: l.Port}
}

// choosePort returns the spare port that user has, or else a free one among the first count of its protocol. It prefers
// a port that has never been used, because the clients of a deleted Gateway can keep their connections open.
func (p Ports) choosePort(user PortUser, currentUsers map[PortUser]bool, count int32) (port int32, ok bool) {
	first := int32(firstHTTPPort)
	if user.Protocol == "HTTPS" {
		first = firstHTTPSPort
	}

	preferences := []func(last PortUser) bool{
		func(last PortUser) bool { return last == user },        // the user's own
		func(last PortUser) bool { return last == PortUser{} },  // never used
		func(last PortUser) bool { return !currentUsers[last] }, // its last user is gone
	}
	for _, isSuitable := range preferences {
		for port := first; port < first+count; port++ {
			if isSuitable(p[port]) {
				return port, true
			}
		}
	}
	return 0, false
}

func (g *gateway) portSetOf(port Port) portSet { return 1 << slices.Index(g.Ports, port) }

// portCondition returns the route condition that a request has arrived on one of the ports in set. It returns "" if set
// has all the Gateway's ports.
func (g *gateway) portCondition(set portSet) string {
	allPorts := portSet(1)<<len(g.Ports) - 1
	if set == allPorts {
		return ""
	}

	var targets []string
	portsByProtocol := map[string]portSet{}
	for i, port := range g.Ports {
		portsByProtocol[port.Protocol] |= 1 << i
		if set&(1<<i) != 0 {
			targets = append(targets, fmt.Sprint(port.Target))
		}
	}

	// The usual Gateway has one port for each protocol, and a protocol is easier to read than spare port numbers.
	switch set {
	case portsByProtocol["HTTP"]:
		return "protocol('http')"
	case portsByProtocol["HTTPS"]:
		return "protocol('https')"
	}
	return "{http.request.local.port} in [" + strings.Join(targets, ", ") + "]"
}
