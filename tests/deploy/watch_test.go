//go:build deploy

package deploy

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

type objectMeta struct {
	Namespace, Name, UID, DeletionTimestamp string
	Generation                              int
	Labels, Annotations                     map[string]string
}

// watch calls changed with all objects of a list, at first and after each change, until the test ends.
func watch[T any](k *kubernetes, path string, changed func([]T)) {
	var running sync.WaitGroup
	k.t.Cleanup(running.Wait)
	running.Go(func() { retry(k.t.Context(), func() error { return listAndWatch(k, path, changed) }) })
}

// listAndWatch is [watch] until the first error, such as a restart of the API server.
func listAndWatch[T any](k *kubernetes, path string, changed func([]T)) error {
	objects := map[string]T{} // by uid
	store := func(raw json.RawMessage) (uid string) {
		var object T
		var header struct{ Metadata objectMeta }
		for _, into := range []any{&object, &header} {
			if err := json.Unmarshal(raw, into); err != nil {
				k.t.Errorf("watching %s: %v", path, err)
			}
		}
		objects[header.Metadata.UID] = object
		return header.Metadata.UID
	}

	var list struct {
		Metadata struct{ ResourceVersion string }
		Items    []json.RawMessage
	}
	if err := k.call("GET", path, "", &list); err != nil {
		return err
	}

	for _, raw := range list.Items {
		store(raw)
	}
	url := apiServer + path + "?watch=true&resourceVersion=" + list.Metadata.ResourceVersion
	req, _ := http.NewRequestWithContext(k.t.Context(), http.MethodGet, url, nil)
	req.Header = bearer(k.token)
	response, err := harness.Client.Transport.RoundTrip(req) // without the client's timeout
	if err != nil {
		return err
	}
	defer response.Body.Close()

	for events := json.NewDecoder(response.Body); ; {
		changed(slices.Collect(maps.Values(objects)))
		var event struct {
			Type   string
			Object json.RawMessage
		}

		if err := events.Decode(&event); err != nil {
			return err
		}
		switch event.Type {
		case "ADDED", "MODIFIED":
			store(event.Object)
		case "DELETED":
			delete(objects, store(event.Object))
		default:
			return fmt.Errorf("the watch has ended: %s", event.Object)
		}
	}
}

// retry calls f until it succeeds or ctx is done, and tells whether it has succeeded.
func retry(ctx context.Context, f func() error) bool {
	for f() != nil {
		if !pause(ctx, time.Second) {
			return false
		}
	}
	return true
}

// pause waits, and returns false if ctx is done first.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
