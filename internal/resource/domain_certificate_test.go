package resource_test

import (
	"crypto/x509"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

func TestExpiresSoon(t *testing.T) {
	t.Parallel()
	made := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	const day = 24 * time.Hour
	for life, last := range map[time.Duration]time.Duration{ // the last moment at which it does not end soon
		365 * day: 335 * day,
		90 * day:  60 * day,
		6 * day:   4 * day,
		time.Hour: 40 * time.Minute,
	} {
		cert := &x509.Certificate{NotBefore: made, NotAfter: made.Add(life)}
		if resource.ExpiresSoon(cert, made.Add(last)) || !resource.ExpiresSoon(cert, made.Add(last+time.Second)) {
			t.Errorf("of a certificate for %v, that is wrong at %v", life, last)
		}
	}
}
