package reconcile

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestRequestsResumeSoonAfterOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		back, expired := time.Now().Add(time.Hour), apierrors.NewResourceExpired("list again")
		_, err := retryUntilReachable(func(context.Context, metav1.ListOptions) (int, error) {
			if time.Now().Before(back) {
				return 0, &net.OpError{Op: "dial", Err: errors.New("refused")}
			}
			return 0, expired
		})(t.Context(), metav1.ListOptions{})
		if !errors.Is(err, expired) || time.Since(back) > 3*time.Second {
			t.Errorf("got %v, %s after the server's return", err, time.Since(back))
		}
	})
}
