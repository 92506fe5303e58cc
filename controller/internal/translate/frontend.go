package translate

import (
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
)

// The features that need [Input.ClientCertificates].
const (
	featureClientValidation = "GatewayFrontendClientCertificateValidation"
	featureInsecureFallback = "GatewayFrontendClientCertificateValidationInsecureFallback"
)

// supportedFeatures returns those of [Features] that work with this input.
func (t *translation) supportedFeatures() []string {
	if t.ClientCertificates {
		return Features
	}
	return slices.DeleteFunc(slices.Clone(Features), func(name string) bool {
		return name == featureClientValidation || name == featureInsecureFallback
	})
}

// validationOf returns what tls.frontend asks of the clients of a listener, or nil.
func (g *gateway) validationOf(l *listener) *gatewayv1.FrontendTLSValidation {
	config := g.Object.Spec.TLS
	if config == nil || config.Frontend == nil || l.Protocol != gatewayv1.HTTPSProtocolType {
		return nil
	}

	for _, port := range config.Frontend.PerPort {
		if port.Port == l.Port {
			return port.TLS.Validation
		}
	}
	return config.Frontend.Default.Validation
}

// prepareClientValidation sets g.clientValidation for a listener's port. It returns a refusal if the listener would
// otherwise serve clients without checking their certificates. One valid reference to a CA is enough.
func (g *gateway) prepareClientValidation(l *listener) *problem {
	validation := g.validationOf(l)
	if validation == nil {
		return nil
	}
	if !g.ClientCertificates {
		return unsupportedf("tls.frontend needs the chart's value clientCertificates.enabled=true")
	}

	var bundle []byte
	for i, ref := range validation.CACertificateRefs {
		certs, invalid := g.readClientCA(ref)
		l.badClientCA = cmp.Or(l.badClientCA, invalid.withPlace(fmt.Sprintf("tls.frontend: caCertificateRefs[%d]", i)))
		for _, cert := range certs {
			bundle = append(bundle, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw})...)
		}
	}
	if bundle == nil {
		return problemf("NoValidCACertificate", "tls.frontend has no valid CA certificate for port %d", l.Port)
	}

	mode := "required"
	if validation.Mode == gatewayv1.AllowInsecureFallback {
		mode = "insecure"
	}
	g.clientValidation[l.port] = fields{"clientCA": string(bundle), "clientAuth": mode}

	// If DGate rejects the fields, the Gateway's other ports must keep working.
	rejected := g.earlierRejection(g.portDomain(l.port))
	if rejected != nil {
		delete(g.clientValidation, l.port)
	}
	return rejected
}

// readClientCA returns the certificates of the ConfigMap that tls.frontend refers to.
func (g *gateway) readClientCA(to gatewayv1.ObjectReference) ([]*x509.Certificate, *problem) {
	if to.Group != "" || to.Kind != "ConfigMap" {
		return nil, problemf("InvalidCACertificateKind", "%s must be a ConfigMap of the core group", to.Name)
	}

	ref := object.Ref{Kind: "ConfigMap", Namespace: stringOr(to.Namespace, g.Ref.Namespace), Name: string(to.Name)}
	if denied := g.checkReferenceGrant(g.Ref, ref); denied != nil {
		return nil, denied
	}
	return g.readCA(ref.Namespace, gatewayv1.LocalObjectReference{Kind: to.Kind, Name: to.Name})
}

// insecureModeConditions returns the condition that a Gateway has while a listener admits invalid certificates, or nil.
func (g *gateway) insecureModeConditions() []Condition {
	for _, l := range g.listeners {
		validation := g.validationOf(l)
		if l.refusal == nil && validation != nil && validation.Mode == gatewayv1.AllowInsecureFallback {
			return []Condition{{Type: "InsecureFrontendValidationMode", True: true, Reason: "ConfigurationChanged"}}
		}
	}
	return nil
}
