package config

import "testing"

func TestBytes(t *testing.T) {
	for text, want := range map[string]Bytes{"8GiB": 8 << 30, "500MB": 500e6, "1.5 KiB": 1536, "0B": 0, "7kB": 7000,
		"3MiB": 3 << 20, "2TiB": 2 << 40, "2GB": 2e9, "2TB": 2e12, "1Ki": 1 << 10, "1Mi": 1 << 20, "8Gi": 8 << 30,
		"1Ti": 1 << 40, "0": 0, "8589934592": 8 << 30, "8.589934592e+09": 8 << 30, "+.5GiB": 1 << 29} {
		var b Bytes
		if f := b.UnmarshalText([]byte(text)); f != nil || b != want {
			t.Errorf("%q is %v, %v; want %v", text, b, f, want)
		}
	}
	for _, text := range []string{"", "8", "-1GiB", "GiB", "NaNB", "infTB", "1e30TiB", "8G", "8192", "1,5GiB", "8Gb"} {
		if f := new(Bytes).UnmarshalText([]byte(text)); f == nil {
			t.Errorf("%q is taken for a size", text)
		}
	}
}
