//go:build deploy

package deploy

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/acme"
)

// The files and commands of docs/kubernetes.md, with this checkout's chart, and Pebble in place of Let's Encrypt.
func TestKubernetesGuide(t *testing.T) {
	if !isolated(t) {
		return
	}
	k := newGatewayCluster(t)
	k.backend("default", "shop", 1)
	k.kubectl("create", "namespace", "dgate")
	k.kubectl("config", "set-context", "--current", "--namespace=dgate")

	ca, flag := k.pebble()
	k.kubectl("config", "set-context", "--current", "--namespace=default")
	local, err := filepath.Abs(chart)
	check(t, err)
	page := strings.ReplaceAll(readFile(t, repository+"docs/kubernetes.md"),
		`"$CHART"`, local+" --timeout="+patience.String()+" "+flag)
	installation, rest, _ := strings.Cut(page, "\n## Expose")
	followGuide(t, installation)

	// What the guide asks for in prose: DNS, and a connection for dgate-cli.
	address, hosts := k.addressOf("dgate", "dgate"), []string{"shop.example.com", "orders.example.com"}
	curl := "insecure\nnoproxy *\n" // checkSharedCertificate verifies the issuer
	for _, host := range hosts {
		ca.DNS.AddDNSARecord(host, []string{address})
		curl += "resolve " + host + ":443:" + address + "\n"
	}

	check(t, os.WriteFile(os.Getenv("HOME")+"/.curlrc", []byte(curl), 0o600))
	nodes := strings.Fields(k.kubectl("-n", "dgate", "get", "pods", "dgate-0", "dgate-1", "dgate-2",
		"-o=jsonpath={.items[*].status.podIP}"))
	k.forward("127.0.0.1:8081", nodes[0]+":8081")
	notes, err := run("helm", "-n", "dgate", "get", "notes", "dgate")
	check(t, err)

	for _, export := range submatches(`export (.*)`, notes) {
		name, expression, _ := strings.Cut(export, "=")
		value, err := run("bash", "-c", "printf %s "+expression)
		check(t, err)
		t.Setenv(name, value)
	}

	followGuide(t, rest)

	port := k.kubectl("-n", "dgate", "get", "services", "-l", "gateway.networking.k8s.io/gateway-name=dgate",
		"-o=jsonpath={.items[0].spec.ports[?(@.port==443)].targetPort}")
	for _, host := range hosts {
		checkSharedCertificate(t, ca, host, nodes, port)
	}
}

// followGuide appends each named block to its file, and runs the commands. One whose output is shown is repeated
// until it matches, because the controller is asynchronous. Any other must succeed at once.
func followGuide(t *testing.T, text string) {
	t.Helper()

	// The sh blocks build programs, an image and CRDs in a clone. The tests have their own, from .ci and the kubelet.
	text = regexp.MustCompile("(?ms)^```sh\n.*?^```").ReplaceAllString(text, "")

	dir, files := t.TempDir(), map[string]string{}
	for _, block := range regexp.MustCompile("(?ms)^```\\w+ ?(\\S*)\n(.*?)^```").FindAllStringSubmatch(text, -1) {
		if name := block[1]; name != "" {
			files[name] += block[2]
			check(t, os.WriteFile(filepath.Join(dir, name), []byte(files[name]), 0o600))
			continue
		}

		joined := strings.ReplaceAll(block[2], "\\\n", "") // as a shell joins continued lines
		for step := range strings.SplitSeq(strings.TrimPrefix(joined, "$ "), "\n$ ") {
			command, want, shown := strings.Cut(strings.TrimSpace(step), "\n")
			pattern := regexp.MustCompile("(?s)^" + strings.ReplaceAll(regexp.QuoteMeta(want), "…", ".*") + `\s*$`)
			t.Log("$ " + command)
			eventually(t, command, func() error {
				cmd := exec.Command("bash", "-c", command)
				cmd.Dir = dir
				got, err := output(cmd)
				if !shown && err != nil {
					t.Fatalf("running %s: %v, want it to succeed at once\n%s", command, err, got)
				}
				if shown && err == nil && !pattern.MatchString(got) {
					return fmt.Errorf("want %s, got:\n%s", want, got)
				}
				return err
			})
		}
	}
}

func checkSharedCertificate(t *testing.T, ca *acme.Server, host string, nodes []string, port string) {
	t.Helper()
	var previous *x509.Certificate
	for _, node := range nodes {
		conn, err := tls.Dial("tcp", node+":"+port, &tls.Config{ServerName: host, InsecureSkipVerify: true})
		check(t, err)
		cert := conn.ConnectionState().PeerCertificates[0]
		conn.Close()
		check(t, cert.VerifyHostname(host))
		if !ca.Issued(cert) {
			t.Errorf("%s serves a certificate for %s from %s, want one from the test's CA", node, host, cert.Issuer)
		}
		if previous != nil && !cert.Equal(previous) {
			t.Errorf("%s serves its own certificate for %s, want the same as the previous node", node, host)
		}
		previous = cert
	}

	if n := ca.Orders(host); n != 1 {
		t.Errorf("%d orders for %s, want 1", n, host)
	}
}
