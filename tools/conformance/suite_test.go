// Package suite links the unchanged Gateway API conformance suite. TestKubernetesConformance in tests/deploy runs it.
package suite

import (
	"testing"

	"sigs.k8s.io/gateway-api/conformance"
)

func TestConformance(t *testing.T) { conformance.RunConformance(t) }
