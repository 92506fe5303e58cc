package admintest

import (
	"context"
	"errors"
	"iter"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
)

// Stats implements [adminext.StatsReporter]: there has been no request.
func (a *App) Stats() *traffic.Reporter {
	return &traffic.Reporter{Recorder: traffic.NewRecorder(), Cluster: nobody{}, Node: nobody{}}
}

func (nobody) NameOf(id string) string { return id }

func (nobody) Ask(context.Context, string, []byte) ([]byte, error) { return nil, errors.ErrUnsupported }

func (nobody) UnhealthyUpstreams(func(string) bool) iter.Seq[traffic.Upstream] {
	return slices.Values([]traffic.Upstream{})
}

func (nobody) ExpiringCertificates(func(string) bool) iter.Seq[traffic.Certificate] {
	return slices.Values([]traffic.Certificate{})
}

func (nobody) NearQuota(context.Context, func(string) bool) (traffic.Quotas, error) {
	return traffic.Quotas{}, nil
}
