//go:build deploy

package deploy

import (
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"
)

// TestKubernetesManual checks nothing: it keeps a cluster running for ".ci/kubernetes up". It writes the script
// DGATE_ENTER, which runs a command in the cluster's network, and ends when that is deleted.
func TestKubernetesManual(t *testing.T) {
	script := os.Getenv("DGATE_ENTER")
	if script == "" {
		t.Skip("run it with .ci/kubernetes up")
	}
	if !isolated(t) {
		return
	}

	k := newGatewayCluster(t)
	k.restarts.Store(true)
	ca, pebble := k.pebble()
	k.install(append([]string{pebble}, strings.Fields(os.Getenv("DGATE_VALUES"))...)...)
	address, g := k.addressOf(namespace, "dgate"), k.gateway("dgate")
	ca.DNS.SetDefaultDNSIPv4(address)
	k.backend(namespace, "echo", 1)

	l, err := net.Listen("tcp", "127.0.0.1:8081")
	check(t, err)
	defer l.Close()
	go relay(l, func() []string {
		url, _ := g.admin()
		return strings.Fields(strings.TrimPrefix(url, "http://"))
	})

	check(t, os.WriteFile(script, fmt.Appendf(nil, `#!/bin/sh
export PATH=%q KUBECONFIG=%q NO_PROXY='*' no_proxy='*'
export GATEWAY=%s DGATE_ADMIN_API=http://%s DGATE_ADMIN_TOKEN=%s
exec nsenter --net=/proc/%s/ns/net "$@"
`, os.Getenv("PATH"), os.Getenv("KUBECONFIG"), address, l.Addr(), g.token, os.Getenv("DGATE_OUTER_PID")), 0o700))

	t.Logf("the Gateway is at %s. Try %q; delete that script to end the cluster", address, script+" kubectl get pods")
	for tick := time.Tick(time.Second); err == nil; <-tick {
		_, err = os.Stat(script)
	}
}
