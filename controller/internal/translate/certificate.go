package translate

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
)

// automaticOption, with the value automatic, makes DGate obtain a listener's certificates by ACME.
const automaticOption = object.Group + "/certificates"

// keyPair is the content of a Secret of the type kubernetes.io/tls.
type keyPair struct {
	secret    object.Ref
	cert, key string
	leaf      *x509.Certificate
}

type hostOnPort struct {
	host string
	port Port
}

// certificateSource is the first object that has asked for a host's certificate, and its Secret, if it names one.
type certificateSource struct{ owner, secret object.Ref }

// wideCertificate is a certificate that serves all hosts that it covers below a wildcard, or on a whole port.
type wideCertificate struct {
	hostOnPort
	pair *keyPair
}

// readKeyPair reads a certificate and its key from the Secret that to names. from is the object that has the reference.
// reason is used for the problem if the Secret is invalid. If the translation reads no Secrets, a valid reference gives
// no pair and no problem.
func (t *translation) readKeyPair(
	from object.Ref, to gatewayv1.SecretObjectReference, reason string,
) (*keyPair, *problem) {
	ref := object.Ref{
		Kind:      stringOr(to.Kind, "Secret"),
		Namespace: stringOr(to.Namespace, from.Namespace),
		Name:      string(to.Name),
	}

	if stringOr(to.Group, "") != "" || ref.Kind != "Secret" {
		return nil, problemf(reason, "%s must be a Secret of the core group", to.Name)
	}
	if denied := t.checkReferenceGrant(from, ref); denied != nil || t.WithoutSecrets {
		return nil, denied
	}

	secret := getObject[*corev1.Secret](t, ref)
	if secret == nil {
		return nil, problemf(reason, "%s does not exist", ref)
	}

	cert := secret.Data[corev1.TLSCertKey]
	key := secret.Data[corev1.TLSPrivateKeyKey]
	chain := parseCertificates(cert)
	if len(chain) == 0 || len(key) == 0 {
		return nil, problemf(reason, "%s needs a PEM certificate in tls.crt, and its key in tls.key", ref)
	}
	// The key is not parsed here, because that would take most of the time of every translation. DGate checks it.
	return &keyPair{secret: ref, cert: string(cert), key: string(key), leaf: chain[0]}, nil
}

// isValidFor reports whether the certificate is valid for a host name, or for some name below a wildcard. "" stands for
// all hosts.
func (k *keyPair) isValidFor(host string) bool {
	within := func(name string) bool { return hostCovers(host, strings.ToLower(name)) }
	return host == "" || k.covers(host) || slices.ContainsFunc(k.leaf.DNSNames, within)
}

// prepareTLS checks the TLS settings of an HTTPS listener, and adds a domain for each of its certificates. It records
// problems in the listener.
func (g *gateway) prepareTLS(l *listener) {
	config := ptr.Deref(l.TLS, gatewayv1.ListenerTLSConfig{})
	l.refusal = cmp.Or(checkTLSOptions(config), g.prepareClientValidation(l))
	if l.refusal != nil {
		return
	}

	l.obtainsCertificates = config.Options[automaticOption] != ""
	if l.obtainsCertificates && isExactHost(l.host) {
		g.assignCertificate(l.owner, hostOnPort{l.host, l.port}, nil) // nil: an automatic one
	}

	// A certificate that is missing, or not issued yet, must not take down the hosts of the others.
	hasCertificate := l.obtainsCertificates
	for i, ref := range config.CertificateRefs {
		certProblem := g.addListenerCertificate(l, i, ref)
		if certProblem == nil {
			hasCertificate = true
		} else if l.badCertificate == nil {
			l.badCertificate = certProblem.withPlace(fmt.Sprintf("tls.certificateRefs[%d]", i))
		}
	}

	if !hasCertificate {
		l.noCertificate = l.badCertificate
	}
}

// addListenerCertificate adds a domain for ref, the certificate at index in a listener's references, or returns why it
// cannot. A certificate that is not valid for the listener's host causes only a warning.
func (g *gateway) addListenerCertificate(l *listener, index int, ref gatewayv1.SecretObjectReference) *problem {
	pair, invalid := g.readKeyPair(l.owner, ref, "InvalidCertificateRef")
	if pair == nil {
		return invalid // nil if the translation reads no Secrets
	}

	if !pair.isValidFor(l.host) {
		g.statuses[l.owner].addWarning("%s: the certificate in %s is not valid for %s", l.place(), pair.secret, l.host)
		// A ListenerSet must not use such a certificate, which could serve only the hosts of other listeners.
		if l.owner != g.Ref {
			return nil
		}
	}

	domain := g.listenerDomain(l, index, pair)
	if rejected := g.earlierRejection(domain); rejected != nil {
		return rejected.withReason("InvalidCertificateRef") // DGate would reject it again
	}
	g.domains = append(g.domains, domain)

	if !pair.isValidFor(l.host) { // its domain has the pattern *
		g.wideCertificates = append(g.wideCertificates, wideCertificate{hostOnPort{port: l.port}, pair})
	} else if !isExactHost(l.host) {
		g.wideCertificates = append(g.wideCertificates, wideCertificate{hostOnPort{l.host, l.port}, pair})
	}
	return nil
}

func checkTLSOptions(config gatewayv1.ListenerTLSConfig) *problem {
	for _, name := range slices.Sorted(maps.Keys(config.Options)) {
		if name != automaticOption || config.Options[name] != "automatic" {
			return unsupportedf("tls.options[%s]: the only option is %s: automatic", name, automaticOption)
		}
	}
	if len(config.Options)+len(config.CertificateRefs) == 0 {
		return unsupportedf("tls needs certificateRefs, or the option %s: automatic", automaticOption)
	}
	return nil
}

// listenerDomain returns the domain that serves the certificate at index in a listener's references.
func (g *gateway) listenerDomain(l *listener, index int, pair *keyPair) *Resource {
	body := g.domainBody(hostOnPort{l.host, l.port}, pair)
	body["priority"] = len(strings.TrimPrefix(l.host, "*")) + 1 // the most specific listener wins
	if !pair.isValidFor(l.host) {
		// DGate would reject the pattern. The Gateway API allows it, as for a CDN that does not verify its origin.
		body["patterns"] = []string{"*"}
		body["priority"] = 0
	}

	// A client whose server name matches no domain gets the default certificate. That is the first certificate of the
	// listener for all hosts. If the port has no such listener, the Gateway's own listeners stand in for it.
	isForAllHosts := func(other *listener) bool { return other.port == l.port && other.host == "" }
	isStandIn := l.owner == g.Ref && !slices.ContainsFunc(g.listeners, isForAllHosts)
	body["defaultCert"] = index == 0 && (l.host == "" || isStandIn)

	if isExactHost(l.host) {
		g.certificateSources[hostOnPort{l.host, l.port}] = certificateSource{owner: l.owner, secret: pair.secret}
	}

	name := fmt.Sprintf("listener-%s-%d", l.Name, index)
	if l.owner != g.Ref {
		name = l.owner.Namespace + "_" + l.owner.Name + "_" + name
	}
	return g.buildResource("domain", name, l.owner, body)
}

// domainBody returns a domain with a certificate. Without a pair, DGate obtains one at the first handshake.
func (g *gateway) domainBody(target hostOnPort, pair *keyPair) fields {
	body := fields{"patterns": []string{cmp.Or(target.host, "*")}, "ports": []int32{target.port.Target}}
	// Only the best domain for a host counts, so each domain of the port needs these.
	maps.Copy(body, g.clientValidation[target.port])
	if pair != nil {
		body["cert"] = pair.cert
		body["key"] = pair.key
		body["tls"] = "off"
	}
	return body
}

// portDomain returns the domain through which the Gateway's namespace gets all hosts of a port.
func (g *gateway) portDomain(port Port) *Resource {
	body := g.domainBody(hostOnPort{port: port}, nil)
	body["tls"] = "off"
	return g.buildResource("domain", fmt.Sprint("port-", port.Number), g.Ref, body)
}

// assignCertificate gives a host a certificate: that of the pair, or an automatic one if pair is nil. owner is the
// object that asks for it. The oldest object decides, so that one team cannot replace the certificate of another's
// host. The result is why the certificate cannot be assigned, or nil.
func (g *gateway) assignCertificate(owner object.Ref, target hostOnPort, pair *keyPair) *problem {
	source := certificateSource{owner: owner}
	if pair != nil {
		source.secret = pair.secret
	}

	if earlier, ok := g.certificateSources[target]; ok {
		if pair == nil || earlier.secret == source.secret {
			return nil
		}

		// An object may replace an automatic certificate that its own namespace has asked for.
		replacesOwnAutomatic := earlier.secret.Name == "" && earlier.owner.Namespace == owner.Namespace
		if !replacesOwnAutomatic {
			return unsupportedf("%s keeps the certificate that %s gives it", target.host, earlier.owner)
		}
	}

	if pair == nil && !isExactHost(target.host) {
		return unsupportedf(
			"%s gets no automatic certificate, because it is not an exact host name",
			cmp.Or(target.host, "*"),
		)
	}

	name := automaticDomainName(target)
	var tags []string
	if pair != nil {
		name = secretDomainName(target)
		tags = []string{secretTag(pair.secret)}
	}
	domain := g.buildResource("domain", name, owner, g.domainBody(target, pair), tags...)
	if rejected := g.earlierRejection(domain); rejected != nil {
		return rejected
	}

	g.certificateSources[target] = source
	g.domains = append(g.domains, domain)
	if !isExactHost(target.host) {
		g.wideCertificates = append(g.wideCertificates, wideCertificate{target, pair})
	}
	return nil
}

// automaticDomainName names the domain that gives a host an automatic certificate.
func automaticDomainName(target hostOnPort) string {
	return fmt.Sprintf("port-%d-%s", target.port.Number, strings.Replace(target.host, "*", "_", 1))
}

// secretDomainName names the domain that gives a host the certificate of an Ingress's Secret. A host can have both
// domains, and DGate then prefers this one.
func secretDomainName(target hostOnPort) string {
	return ShortenName("ingress-"+automaticDomainName(target), maxNameLength)
}

// secretTag records in a domain which Secret its certificate comes from.
func secretTag(secret object.Ref) string { return ShortenName("secret:"+secret.Key(), maxNameLength) }

// isExactHost reports whether host is a single name, and not a wildcard or "" for all hosts.
func isExactHost(host string) bool { return host != "" && host[0] != '*' }

// prepareClientCertificate reads the certificate that the Gateway presents to backends, and records the secret resource
// for it and any problem in g.
func (g *gateway) prepareClientCertificate() {
	const (
		place  = "tls.backend.clientCertificateRef"
		reason = "InvalidClientCertificateRef"
	)
	config := g.Object.Spec.TLS
	if config == nil || config.Backend == nil || config.Backend.ClientCertificateRef == nil {
		return
	}

	pair, invalid := g.readKeyPair(g.Ref, *config.Backend.ClientCertificateRef, reason)
	if pair != nil {
		body := fields{"data": pair.cert + "\n" + pair.key}
		g.clientCertificate = g.buildResource("secret", "client-certificate", g.Ref, body)
		invalid = g.earlierRejection(g.clientCertificate).withReason(reason)
		// DGate would notice a wrong key only once a service uses it.
		if _, err := tls.X509KeyPair([]byte(pair.cert), []byte(pair.key)); err != nil {
			invalid = problemf(reason, "%s: %v", pair.secret, err)
		}
	}
	g.clientCertificateProblem = invalid.withPlace(place)
}
