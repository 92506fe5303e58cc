package lease

import (
	"context"
	"encoding/json"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func clientOf(table *Table) Client {
	return func(ctx context.Context, req, res any) error {
		message, _ := json.Marshal(req)
		result, err := table.Serve(ctx, message)
		*res.(*response) = result.(response)
		return err
	}
}

func TestLeaseOfFailedNodeExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clientOf(NewTable())
		began := time.Now()
		late := c.Acquire("a")
		next := c.Acquire("a")
		if waited := time.Since(began); waited != lifetime {
			t.Errorf("the second caller waited %s, want %s", waited, lifetime)
		}

		late.Release(Value{Version: 2, Data: "newer"})
		synctest.Wait()
		if c.TryAcquire("a") != nil {
			t.Error("the release of an expired lease has ended the next one, want it to stay")
		}

		next.Release(Value{Version: 1, Data: "older"})
		if got := c.Acquire("a").Value.Data; got != "newer" {
			t.Errorf("the third caller got the value %q, want newer", got)
		}
	})
}

func TestSilentLeaderDelaysLessThanASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		silent := Client(func(ctx context.Context, _, _ any) error {
			<-ctx.Done()
			return ctx.Err()
		})

		began := time.Now()
		silent.Acquire("a")
		if waited := time.Since(began); waited >= time.Second {
			t.Errorf("the caller waited %s, want less than a second", waited)
		}
	})
}

func TestValuesAreBounded(t *testing.T) {
	table := NewTable()
	value := Value{Version: 1, Data: strings.Repeat("x", maxBytes/32)}
	for i := range 40 {
		e := new(entry)
		table.entries.Add(strconv.Itoa(i), e)
		table.release(e, request{Value: value})
	}

	if got := table.entries.Len(); got != 32 {
		t.Errorf("the table has kept %d of 40 large values, want 32", got)
	}
}
