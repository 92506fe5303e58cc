package upstream

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/dns/dnsmessage"
)

func TestIntervalCountsFromStartOfLookup(t *testing.T) {
	for _, tt := range []struct {
		took   time.Duration
		failed bool
		want   time.Duration // between the starts of two lookups
	}{
		{took: 0, want: lookupInterval},
		{took: 3 * time.Second, want: lookupInterval},
		{took: lookupTimeout, want: lookupTimeout},
		{took: 0, failed: true, want: minLookupInterval},
		{took: lookupTimeout, failed: true, want: lookupTimeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := &lookup{wake: make(chan struct{}, 1)}
			began := time.Now()
			time.Sleep(tt.took)
			if tt.failed {
				l.refreshSoon()
			}

			l.sleep(t.Context(), began)
			if got := time.Since(began); got != tt.want {
				t.Errorf("%+v: the next lookup began after %s", tt, got)
			}
		})
	}
}

// serveDNS answers A queries with a code, and AAAA queries with no records, until the test ends. It sends that second
// answer last, because the resolver reports the last error.
func serveDNS(t *testing.T, code dnsmessage.RCode) (address string) {
	t.Helper()
	conn, err := new(net.ListenConfig).ListenPacket(t.Context(), "udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })

	go func() {
		for buffer := make([]byte, 1500); ; {
			n, client, err := conn.ReadFrom(buffer)
			var message dnsmessage.Message
			if err != nil || message.Unpack(buffer[:n]) != nil {
				return
			}

			message.Response = true
			message.RecursionAvailable = true
			delay := 50 * time.Millisecond
			if message.Questions[0].Type == dnsmessage.TypeA {
				message.RCode = code
				delay = 0
			}
			response, _ := message.Pack()
			time.AfterFunc(delay, func() { _, _ = conn.WriteTo(response, client) })
		}
	}()
	return conn.LocalAddr().String()
}

func TestNameIsNotMissingIfAnyQueryFails(t *testing.T) {
	for code, want := range map[dnsmessage.RCode]bool{
		dnsmessage.RCodeNameError: true, dnsmessage.RCodeServerFailure: false,
	} {
		key := lookupKey{host: "shop.test", port: "80", servers: serveDNS(t, code)}
		if _, got, err := key.resolve(t.Context(), nil); got != want {
			t.Errorf("after %s, the name is missing: %t (%v); want %t", code, got, err, want)
		}
	}
}
