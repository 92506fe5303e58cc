package translate_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
	"github.com/dgate-io/caddy-dgate/controller/internal/translate"
)

func TestClientCertificatesNeedTheChartsValue(t *testing.T) {
	in := input(t, gateway+"listeners: ["+https443+"], tls: {frontend: {default: {validation: {}}}}")
	for _, enabled := range []bool{false, true} {
		in.ClientCertificates = enabled
		statuses := translate.Translate(in).Statuses

		problems := strings.Join(statuses[ref("Gateway", "g")].Problems(), "; ")
		if strings.Contains(problems, "clientCertificates.enabled") == enabled {
			t.Errorf("enabled=%t: got %q, want the value named only while it is off", enabled, problems)
		}

		features := statuses[object.Ref{Kind: "GatewayClass", Name: "dgate"}].Features
		if slices.Contains(features, "GatewayFrontendClientCertificateValidation") != enabled {
			t.Errorf("enabled=%t: got %q, want the feature claimed only while it is on", enabled, features)
		}
	}
}
