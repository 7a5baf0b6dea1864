package disk

import "math"

// WithReserve returns the free space that a temporary database of size bytes needs. The reserve is a twentieth, because
// the database of a member grows until its stream opens, and a fixed amount for other programs that use the disk.
func WithReserve(size int64) int64 {
	size = min(size, math.MaxInt64/2) // an impossible size must not overflow
	return size + size/20 + 64<<20
}
