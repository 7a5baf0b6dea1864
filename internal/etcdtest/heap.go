package etcdtest

import (
	"runtime"
	"runtime/metrics"
)

// LiveHeap collects garbage, and returns the bytes on the heap that are still in use. Unlike the size of
// the heap, the result does not depend on when the collector runs by itself.
func LiveHeap() uint64 {
	runtime.GC() // what a pool has dropped survives one collection
	runtime.GC()
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	return live[0].Value.Uint64()
}
