//go:build deploy

package deploy

import (
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"strings"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// gateway returns the Services of the Helm release "dgate", and the token in a Secret.
func (k *kubernetes) gateway(secret string) gateway {
	k.t.Helper()
	data, err := k.secret(secret)
	check(k.t, err)
	return gateway{k.t, k.service("dgate", "http"), k.service("dgate-admin", "admin"), string(data["admin-token"])}
}

func podNames(n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprint("dgate-", i))
	}
	return names
}

// awaitSameCluster waits until n pods are the cluster with this id, and each serves the route of [gateway.seed].
func (k *kubernetes) awaitSameCluster(id string, n int) {
	k.t.Helper()
	if got := awaitCluster(k.t, k.container, podNames(n)...); got != id {
		k.t.Fatalf("the pods are in cluster %s, want %s", got, id)
	}
	for _, name := range podNames(n) {
		eventually(k.t, "the route", func() error {
			return checkSeededRoute("http://" + k.container(name).Address + ":8080")
		})
	}
}

// replace deletes objects, and waits until the pods among them have restarted with new addresses.
func (k *kubernetes) replace(objects ...string) {
	k.t.Helper()
	before := map[string]string{}
	for _, object := range objects {
		if name, ok := strings.CutPrefix(object, "pods/"); ok {
			before[name] = k.container(name).Address
		}
		k.mustCall("DELETE", core+"/"+object, "", nil)
	}
	for name, address := range before {
		k.awaitNewAddress(name, address)
	}
}

func (k *kubernetes) awaitNewAddress(pod, old string) {
	k.t.Helper()
	eventually(k.t, "a new "+pod, func() error {
		if k.container(pod).Address == old {
			return fmt.Errorf("it has the address %q", old)
		}
		return nil
	})
}

func (k *kubernetes) uninstall() {
	k.t.Helper()
	_, err := run("helm", "uninstall", "dgate")
	check(k.t, err)
	k.awaitEmptyList("pods")
}

// awaitEmptyList waits until a list, such as "pods", is empty.
func (k *kubernetes) awaitEmptyList(list string) {
	k.t.Helper()
	eventually(k.t, "the deletion of "+list, func() error {
		var left struct{ Items []struct{} }
		k.mustCall("GET", core+"/"+list, "", &left)
		if len(left.Items) > 0 {
			return fmt.Errorf("%d left", len(left.Items))
		}
		return nil
	})
}

// getOverTLS returns an error unless the HTTPS port of a pod responds with 200 and a certificate for the host.
func getOverTLS(address, host, path string, header http.Header) error {
	return sendOverTLS(http.MethodGet, address, host, path, header, "")
}

// sendOverTLS is like getOverTLS for any method and body.
func sendOverTLS(method, address, host, path string, header http.Header, body string) error {
	transport := &http.Transport{
		TLSClientConfig: &tls.Config{ServerName: host, InsecureSkipVerify: true}, DisableKeepAlives: true,
	}
	req, _ := http.NewRequest(method, "https://"+address+":8443"+path, strings.NewReader(body))
	req.Host = host
	maps.Copy(req.Header, header)

	response, err := (&http.Client{Transport: transport, Timeout: harness.Patience}).Do(req)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("status %d", response.StatusCode)
	}

	return response.TLS.PeerCertificates[0].VerifyHostname(host)
}

// expectExit makes a change after which a pod's container must exit with a message.
func (k *kubernetes) expectExit(pod, message string, change func() error) {
	k.t.Helper()
	k.mayExit.Store(pod, true)
	check(k.t, change())
	eventually(k.t, pod+" to exit", func() error {
		if _, running := k.mayExit.Load(pod); running {
			return errors.New("it has not")
		}
		return nil
	})
	if !strings.Contains(k.log(pod), message) {
		k.t.Fatalf("the log of %s lacks %q", pod, message)
	}
}
