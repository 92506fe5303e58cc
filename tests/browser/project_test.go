package browser

import (
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

func TestProjectIsShown(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	b := newBrowser(t)
	c := harness.Start(t, consoleFile)
	apply := c.Command(t.Context(), "dgate-cli", "apply", "-f", "-")
	apply.Stdin = strings.NewReader("{project: shop, consumers: [{name: ada}]}")
	if out, err := apply.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}

	p := openConsole(t, b, c.Site)
	p.show("#/consumer")
	p.see(".row", "shop")
	p.show("#/consumer/default/ada")
	p.see(".muted", "in project shop")
	p.fill("plan", "gold")
	p.save()
	p.show("#/history")
	p.press(".history-row", "changed consumer")
	p.see("h3", "changed in project shop")
}

func TestKubernetesOwnerIsShown(t *testing.T) {
	mark.Long(t)
	t.Parallel()
	b := newBrowser(t)
	c := harness.Start(t, consoleFile)

	for _, file := range []string{
		`{project: k8s.a.web/kubernetes, namespaces: [{name: k8s.a.web}], services: [
			{name: s, namespace: k8s.a.web, urls: ["http://a.test"], tags: [x, "kubernetes:HTTPRoute/shop/orders"]}]}`,
		`{consumers: [{name: ada, namespace: k8s.a.web}]}`,
	} {
		apply := c.Command(t.Context(), "dgate-cli", "apply", "-f", "-")
		apply.Stdin = strings.NewReader(file)
		if out, err := apply.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
	}

	const warning = "the controller undoes this; change HTTPRoute shop/orders instead"
	p := openConsole(t, b, c.Site)
	p.show("#/consumer/k8s.a.web/ada")
	p.fill("plan", "gold")
	p.save()
	p.await(`!document.body.textContent.includes("Kubernetes")`)

	p.show("#/service/k8s.a.web/s")
	p.see(".managed", "Change HTTPRoute shop/orders instead")
	p.press(".head button", "Delete")
	p.see("dialog .warn", warning)
	p.press("dialog button", "Cancel")
	p.run(`(document.querySelectorAll(".form details").forEach((e) => e.open = true), "")`)
	p.replace("retries", "1")
	p.see(".preview .warn", warning)
	p.press("button", "Rehearse")
	p.see(".candidate .managed", "the controller undoes the change of service")
	p.press("button", "Promote")
	p.see("dialog .managed", "the controller undoes")
	p.press("dialog button", "Promote")
	p.see(".candidate", "No active candidate")

	p.show("#/history")
	p.press(".history-row", "changed service")
	p.press("button", "Revert")
	p.see(".revert .warn", warning)
}
