package storage

import (
	"context"
	"iter"
	"strings"
)

// ListFolder yields the names in a folder, which is empty or ends with a slash. The name of a folder in it ends with a
// slash, too. Errors are yielded as by [Store.List]. A store that knows [Request.Folders] does not list what is inside
// these folders.
func ListFolder(ctx context.Context, s Store, folder string) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		last := ""
		for o, err := range s.List(withRequest(ctx, func(r *Request) { r.Folders = true }), folder, "") {
			if err != nil {
				yield("", err)
				return
			}
			name := strings.TrimPrefix(o.Key, folder)
			if end := strings.IndexByte(name, '/'); end >= 0 {
				name = name[:end+1]
			}
			if name != last && !yield(name, nil) {
				return
			}
			last = name
		}
	}
}
