package translate

import (
	"net"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
)

// addressesAnnotation lists the IP addresses and host names that the Ingresses of an IngressClass publish.
const addressesAnnotation = object.Group + "/addresses"

// setClassAddresses gives an Ingress the addresses that its class lists, if it lists any.
//
// An invalid list is only a warning, because the addresses have no part in serving requests.
func (t *translation) setClassAddresses(ingress *networkingv1.Ingress, class *networkingv1.IngressClass) {
	var addresses []string
	for _, address := range splitList(class.Annotations[addressesAnnotation]) {
		if ip := net.ParseIP(address); ip != nil {
			addresses = appendUnique(addresses, ip.String()) // the API server wants the canonical form
			continue
		}

		if !isHostName(address) {
			status := t.ensureStatus("Ingress", ingress)
			status.KeepsAddresses = true // leave the addresses that the Ingress already publishes
			status.addWarning(
				"the annotation %s of IngressClass %s has %q: list IP addresses or lower-case host names, without a port",
				addressesAnnotation,
				class.Name,
				address,
			)
			return
		}
		addresses = appendUnique(addresses, address)
	}

	if addresses != nil {
		t.ensureStatus("Ingress", ingress).Addresses = addresses
	}
}

// isHostName reports whether s is a DNS name. A mistyped IPv4 address, such as 192.0.2.300, is not.
func isHostName(s string) bool {
	isNumeric := strings.Trim(s, "0123456789.") == ""
	return !isNumeric && len(validation.IsDNS1123Subdomain(s)) == 0
}
