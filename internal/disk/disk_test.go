package disk

import "testing"

func TestIsInside(t *testing.T) {
	for _, tc := range []struct {
		path, dir string
		want      bool
	}{{"/a", "/a", true}, {"/a/b", "/a", true}, {"/a/b", "/a/", true}, {"/a", "/", true}, {"a/b", "a", true},
		{"/ab", "/a", false}, {"/a", "/a/b", false}} {
		if got := IsInside(tc.path, tc.dir); got != tc.want {
			t.Errorf("IsInside(%q, %q) = %t", tc.path, tc.dir, got)
		}
	}
}
