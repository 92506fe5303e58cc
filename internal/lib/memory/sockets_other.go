//go:build !linux

package memory

func newSocketMeasure() func() (uint64, int) { return nil }
