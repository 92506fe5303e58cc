package candidate

import (
	"slices"
	"testing"
)

// The texts come from the judge, so a rewording there cannot lose a cause.
func TestSetCauses(t *testing.T) {
	route := &judgedRoute{}
	rejections := route.describe(sigRejections)
	redirects := route.describe(sigRedirects)

	for _, tt := range []struct {
		name   string
		report Report
		want   []Cause
	}{
		{"running", Report{}, nil},
		{"failures", Report{Reason: route.describe(sigFailures)}, nil},
		{"rejections", Report{Reason: rejections}, []Cause{CauseRejections}},
		{"redirects", Report{Reason: redirects}, []Cause{CauseRedirects}},
		{"in doubt", Report{Reason: inconclusivePrefix + rejections}, []Cause{CauseInconclusive, CauseRejections}},
		{"waiting", Report{Waiting: redirects}, []Cause{CauseRedirects}},
		{"the reason wins", Report{Reason: rejections, Waiting: redirects}, []Cause{CauseRejections}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			tt.report.SetCauses()

			if !slices.Equal(tt.report.Causes, tt.want) {
				t.Errorf("got %q, want %q", tt.report.Causes, tt.want)
			}
		})
	}
}
