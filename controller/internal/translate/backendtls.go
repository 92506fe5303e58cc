package translate

import (
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
)

// backendTLS is how to verify a backend.
type backendTLS struct {
	transport fields // Caddy's transport.tls
	altNames  []string
}

// indexPolicies indexes the BackendTLSPolicies by their targets, oldest first.
func (t *translation) indexPolicies() {
	t.policies = map[object.Ref][]*gatewayv1.BackendTLSPolicy{}
	for _, policy := range oldestFirst[*gatewayv1.BackendTLSPolicy](t, "BackendTLSPolicy") {
		for _, target := range policy.Spec.TargetRefs {
			if target.Group == "" {
				ref := object.Ref{Kind: string(target.Kind), Namespace: policy.Namespace, Name: string(target.Name)}
				t.policies[ref] = appendUnique(t.policies[ref], policy)
			}
		}
	}
}

// backendTLSFor returns the TLS settings for the named port of a Service, or nil if the port has no BackendTLSPolicy.
// The problem is nil unless that policy is invalid. A policy for the port takes precedence over one for the whole
// Service, and an older one over a newer one. backendTLSFor also writes the status of every policy for the Service.
func (g *gateway) backendTLSFor(service *corev1.Service, port string) (*backendTLS, *problem) {
	policies := g.policies[object.RefOf("Service", service)]
	if policies == nil {
		return nil, nil
	}

	winners := map[string]*gatewayv1.BackendTLSPolicy{} // by port name; "" stands for the whole Service
	for _, policy := range policies {
		for _, target := range policy.Spec.TargetRefs {
			if target.Kind != "Service" || string(target.Name) != service.Name {
				continue
			}

			portName := stringOr(target.SectionName, "")
			if winners[portName] == nil { // the policies are sorted oldest first
				winners[portName] = policy
			}
			g.writePolicyStatus(policy, whyPolicyIgnored(policy, winners[portName], service, portName))
		}
	}

	policy := cmp.Or(winners[port], winners[""])
	if policy == nil {
		return nil, nil
	}
	settings, invalid, _ := g.readPolicy(policy)
	return settings, invalid.withPlace("BackendTLSPolicy " + policy.Name).withReason("UnsupportedValue")
}

// whyPolicyIgnored says why policy does not apply to the named port of a Service, or returns nil if it does. The name
// "" stands for all ports. oldest is the oldest policy with that target.
func whyPolicyIgnored(policy, oldest *gatewayv1.BackendTLSPolicy, service *corev1.Service, portName string) *problem {
	if policy != oldest {
		return problemf("Conflicted", "the older policy %s has the same target", oldest.Name)
	}

	isTargetPort := func(p corev1.ServicePort) bool { return portName == "" || p.Name == portName }
	if !slices.ContainsFunc(service.Spec.Ports, isTargetPort) {
		return problemf("TargetNotFound", "Service %s has no port named %s", service.Name, portName)
	}
	return nil
}

// writePolicyStatus records the status of a policy for this Gateway. whyIgnored says why the policy does not apply to a
// target, or is nil. A status that was already written is replaced only if whyIgnored is set.
func (g *gateway) writePolicyStatus(policy *gatewayv1.BackendTLSPolicy, whyIgnored *problem) {
	status := g.ensureStatus("BackendTLSPolicy", policy)
	i := slices.IndexFunc(status.Parents, func(p ParentStatus) bool { return p.Gateway == g.Ref })
	if i < 0 {
		i = len(status.Parents)
		status.Parents = append(status.Parents, ParentStatus{Gateway: g.Ref, Reference: parentReference(g.Ref)})
	} else if whyIgnored == nil {
		return
	}

	_, invalid, unresolved := g.readPolicy(policy)
	status.Parents[i].Conditions = []Condition{
		newCondition("Accepted", whyIgnored, invalid), newCondition("ResolvedRefs", unresolved),
	}
}

// readPolicy returns the settings of a policy. invalid says why the policy cannot be used, and unresolved describes its
// first broken reference to a CA; each is nil if there is no such problem. The policy stays valid as long as one of
// its references to a CA resolves.
func (t *translation) readPolicy(policy *gatewayv1.BackendTLSPolicy) (_ *backendTLS, invalid, unresolved *problem) {
	validation := policy.Spec.Validation
	settings := &backendTLS{transport: fields{"server_name": validation.Hostname}}
	for _, name := range validation.SubjectAltNames {
		settings.altNames = append(settings.altNames, cmp.Or(string(name.Hostname), string(name.URI)))
	}

	var roots [][]byte
	for i, ref := range validation.CACertificateRefs {
		certs, refProblem := t.readCA(policy.Namespace, ref)
		unresolved = cmp.Or(unresolved, refProblem.withPlace(fmt.Sprintf("caCertificateRefs[%d]", i)))
		for _, cert := range certs {
			roots = append(roots, cert.Raw)
		}
	}

	switch {
	case len(policy.Spec.Options) > 0:
		invalid = problemf("Invalid", "DGate has no options: remove them")
	case roots != nil:
		settings.transport["ca"] = fields{"provider": "inline", "trusted_ca_certs": roots}
	case unresolved != nil:
		invalid = unresolved.withReason("NoValidCACertificate")
	case stringOr(validation.WellKnownCACertificates, "") != "System":
		invalid = problemf("Invalid", "validation needs caCertificateRefs, or wellKnownCACertificates: System")
	}
	return settings, invalid, unresolved
}

// readCA returns the certificates in ca.crt of the ConfigMap that a policy refers to.
func (t *translation) readCA(namespace string, to gatewayv1.LocalObjectReference) ([]*x509.Certificate, *problem) {
	if to.Group != "" || to.Kind != "ConfigMap" {
		return nil, problemf("InvalidKind", "%s must be a ConfigMap of the core group", to.Name)
	}

	ref := object.Ref{Kind: "ConfigMap", Namespace: namespace, Name: string(to.Name)}
	configMap := getObject[*corev1.ConfigMap](t, ref)
	if configMap == nil {
		return nil, problemf("InvalidCACertificateRef", "%s does not exist", ref)
	}

	certs := parseCertificates([]byte(configMap.Data["ca.crt"]))
	if certs == nil {
		return nil, problemf("InvalidCACertificateRef", "%s needs PEM certificates in ca.crt", ref)
	}
	return certs, nil
}

// parseCertificates parses the PEM blocks in data. It returns nil unless all of them are certificates.
func parseCertificates(data []byte) (certs []*x509.Certificate) {
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil
		}
		certs = append(certs, cert)
	}
	return certs
}
