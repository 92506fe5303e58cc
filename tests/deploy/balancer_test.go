//go:build deploy

package deploy

import (
	"context"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
)

// balancerRange has the addresses of load balancers. Those from 10.3.0.200 are assigned only on request.
const balancerRange = "10.3.0.0/24"

// balancer gives each Service of the type LoadBalancer an address, and forwards each TCP connection to one ready
// endpoint. It never tries a second one, so it hides no failure.
type balancer struct {
	api *kubernetes

	mu        sync.Mutex
	services  []serviceObject
	slices    []endpointSlice
	last      int                     // counts the addresses that were assigned
	addresses map[string]string       // by the Service's uid
	listeners map[string]net.Listener // by address and port
	targets   map[string][]string     // likewise
}

type serviceObject struct {
	Metadata objectMeta
	Spec     struct {
		Type, LoadBalancerIP string
		Ports                []struct {
			Name, Protocol string
			Port           int
		}
	}
	Status balancerStatus
}

// balancerStatus is the status of a Service or an Ingress.
type balancerStatus struct {
	LoadBalancer struct{ Ingress []struct{ IP string } }
}

func (s balancerStatus) address() string {
	if len(s.LoadBalancer.Ingress) == 0 {
		return ""
	}
	return s.LoadBalancer.Ingress[0].IP
}

func startBalancer(k *kubernetes) {
	b := &balancer{api: k, addresses: map[string]string{}, listeners: map[string]net.Listener{}}
	k.t.Cleanup(func() { b.update(func() { b.services = nil }) })
	watch(k, "/api/v1/services", func(all []serviceObject) {
		all = slices.DeleteFunc(all, func(s serviceObject) bool { return s.Spec.Type != "LoadBalancer" })
		b.update(func() { b.services = all })
	})
	watch(k, "/apis/discovery.k8s.io/v1/endpointslices", func(all []endpointSlice) {
		b.update(func() { b.slices = all })
	})
}

// update makes a change, and then brings addresses, listeners and statuses up to date.
func (b *balancer) update(change func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	change()
	maps.DeleteFunc(b.addresses, func(uid, _ string) bool {
		return !slices.ContainsFunc(b.services, func(s serviceObject) bool { return s.Metadata.UID == uid })
	})

	b.targets = map[string][]string{}
	for _, s := range b.services {
		own := slices.DeleteFunc(slices.Clone(b.slices), func(e endpointSlice) bool {
			return e.Metadata.Namespace != s.Metadata.Namespace || e.service() != s.Metadata.Name
		})
		address := b.choose(s)
		b.addresses[s.Metadata.UID] = address

		for _, port := range s.Spec.Ports {
			if address != "" && port.Protocol == "TCP" {
				b.listen(fmt.Sprint(address, ":", port.Port), port.Name, own)
			}
		}

		// No cloud is faster than the EndpointSlice controller.
		if address != s.Status.address() && len(own) > 0 {
			b.report(s, address)
		}
	}

	for front, l := range b.listeners {
		if _, used := b.targets[front]; !used {
			l.Close()
			delete(b.listeners, front)
		}
	}
}

// choose returns the address for a Service, or "" if it can have none.
func (b *balancer) choose(s serviceObject) string {
	current, wanted := b.addresses[s.Metadata.UID], s.Spec.LoadBalancerIP
	if current != "" && (wanted == "" || wanted == current) {
		return current
	}

	taken := slices.Collect(maps.Values(b.addresses))
	if wanted != "" {
		parsed, _ := netip.ParseAddr(wanted)
		if !netip.MustParsePrefix(balancerRange).Contains(parsed) || slices.Contains(taken, wanted) {
			return ""
		}
		return wanted
	}

	for range 199 {
		b.last = b.last%199 + 1
		if next := fmt.Sprint("10.3.0.", b.last); !slices.Contains(taken, next) {
			return next
		}
	}
	return ""
}

func (b *balancer) listen(front, port string, own []endpointSlice) {
	b.targets[front] = nil
	for _, slice := range own {
		for _, e := range slice.ready() {
			if number, ok := e.ports[port]; ok {
				b.targets[front] = append(b.targets[front], fmt.Sprint(e.address, ":", number))
			}
		}
	}
	if b.listeners[front] != nil {
		return
	}

	l, err := net.Listen("tcp", front)
	if err != nil {
		b.api.t.Error("load balancer: ", err)
		return
	}

	b.listeners[front] = l
	go relay(l, func() []string {
		b.mu.Lock()
		defer b.mu.Unlock()
		return b.targets[front]
	})
}

// report sets the status. If that fails, the Service is gone, or the watch will list it again.
func (b *balancer) report(s serviceObject, address string) {
	ingress := "null"
	if address != "" {
		ingress = `[{"ip": "` + address + `"}]`
	}
	b.api.call("PATCH", "/api/v1/namespaces/"+s.Metadata.Namespace+"/services/"+s.Metadata.Name+"/status",
		fmt.Sprintf(`{"metadata": {"uid": %q}, "status": {"loadBalancer": {"ingress": %s}}}`, s.Metadata.UID, ingress),
		nil)
}

// forward relays TCP connections until the test ends.
func (k *kubernetes) forward(from, to string) {
	k.t.Helper()
	l, err := net.Listen("tcp", from)
	check(k.t, err)
	context.AfterFunc(k.t.Context(), func() { l.Close() })
	go relay(l, func() []string { return []string{to} })
}

// relay connects each client with a random target, until the listener is closed.
func relay(l net.Listener, targets func() []string) {
	pipe := func(to, from net.Conn) {
		io.Copy(to, from)
		to.(*net.TCPConn).CloseWrite()
	}

	for {
		client, err := l.Accept()
		if err != nil {
			return
		}

		go func() {
			defer client.Close()
			choice := targets()
			if len(choice) == 0 {
				return
			}

			server, err := net.Dial("tcp", choice[rand.N(len(choice))])
			if err != nil {
				return
			}
			defer server.Close()
			var upload sync.WaitGroup
			upload.Go(func() { pipe(server, client) })
			pipe(client, server)
			upload.Wait()
		}()
	}
}
