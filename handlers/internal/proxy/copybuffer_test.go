package proxy

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestFewCopyBuffersAreLarge(t *testing.T) {
	buffers := make([]copyBuffer, maxLargeBuffers+1)
	for i := range buffers {
		buffers[i] = newCopyBuffer()
		t.Cleanup(buffers[i].release)
		buffers[i].adapt(smallBufferSize)
	}

	first, last := &buffers[0], &buffers[maxLargeBuffers]
	checkSizes := func(when string, want ...int) {
		t.Helper()
		if diff := cmp.Diff(want, []int{len(first.bytes()), len(last.bytes())}); diff != "" {
			t.Errorf("the first and the last buffer %s (-want +got):\n%s", when, diff)
		}
	}
	checkSizes("after full reads", largeBufferSize, smallBufferSize)

	first.adapt(100)
	last.adapt(smallBufferSize)
	checkSizes("after the first upstream has slowed", smallBufferSize, largeBufferSize)
}

func TestLargeBodyIsCopiedWhole(t *testing.T) {
	want := bytes.Repeat([]byte("0123456"), 100_000)
	const pauseAt = smallBufferSize + largeBufferSize + 100 // the short read makes the buffer small again
	body := io.MultiReader(bytes.NewReader(want[:pauseAt]), bytes.NewReader(want[pauseAt:]))

	w := httptest.NewRecorder()
	err := copyBody(w, &http.Response{Body: io.NopCloser(body), ContentLength: int64(len(want))})
	if err != nil || !bytes.Equal(w.Body.Bytes(), want) {
		t.Errorf("got %d bytes and %v, want the %d of the body, unchanged", w.Body.Len(), err, len(want))
	}
	if lent := largeBuffersLent.Load(); lent != 0 {
		t.Errorf("%d large buffers are still lent, want none", lent)
	}
}
