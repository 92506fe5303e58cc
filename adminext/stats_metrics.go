package adminext

import (
	"bytes"
	"net/http"
	"slices"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
)

// serveMetrics serves DGate's metrics, without Caddy's, in the Prometheus text format.
func serveMetrics(c *call) (*reply, error) {
	families, err := c.app.Metrics().Gather()
	if err != nil {
		return nil, err
	}

	var buf bytes.Buffer
	format := expfmt.NewFormat(expfmt.TypeTextPlain)
	enc := expfmt.NewEncoder(&buf, format)
	for _, family := range families {
		family.Metric = c.visibleMetrics(family.Metric)
		if len(family.Metric) == 0 {
			continue
		}
		if err := enc.Encode(family); err != nil {
			return nil, err
		}
	}

	rep := emptyReply(http.StatusOK)
	rep.body = buf.Bytes()
	rep.header.Set("Content-Type", string(format))
	return rep, nil
}

// visibleMetrics filters metrics to the namespaces that the caller may see.
func (c *call) visibleMetrics(all []*dto.Metric) []*dto.Metric {
	if c.rights.coversAllNamespaces() {
		return all
	}
	return slices.DeleteFunc(all, func(m *dto.Metric) bool {
		return !slices.ContainsFunc(m.GetLabel(), func(l *dto.LabelPair) bool {
			return l.GetName() == "namespace" && c.rights.coversNamespace(l.GetValue())
		})
	})
}
