package archive

import (
	"slices"
	"sync"
)

// The bounds of [Uploads].
const (
	maxUploads     = 64
	maxUploadBytes = 16 << 20
)

// Uploads has the last objects that this process has stored, so that searching and joining them costs no downloads.
// The zero value is empty, and so is nil. It is safe for concurrent use.
type Uploads struct {
	mu      sync.Mutex
	objects []upload // the oldest first
	size    int
}

type upload struct {
	key  string
	data []byte
}

// Add keeps an object, which must not change afterwards, in the place of the oldest ones.
func (u *Uploads) Add(key string, data []byte) {
	if u == nil {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if slices.ContainsFunc(u.objects, func(o upload) bool { return o.key == key }) { // it went to another store first
		return
	}

	u.objects, u.size = append(u.objects, upload{key, data}), u.size+len(data)
	for len(u.objects) > maxUploads || u.size > maxUploadBytes {
		u.size -= len(u.objects[0].data)
		u.objects = slices.Delete(u.objects, 0, 1)
	}
}

// find returns the bytes of a listed object.
func (u *Uploads) find(s *Stream, o Object) (data []byte, ok bool) {
	if u == nil {
		return nil, false
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	key := s.Key(o.Label)
	for _, own := range u.objects {
		if own.key == key && int64(len(own.data)) == o.Size {
			return own.data, true
		}
	}
	return nil, false
}
