package kube

import (
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
)

// Commands read millions of messages.
func TestParseMessageAllocatesNothing(t *testing.T) {
	inner := protowire.AppendFixed32(protowire.AppendTag(nil, 3, protowire.Fixed32Type), 1)
	inner = appendBytes(appendBytes(inner, 1, []byte("first")), 1, []byte("last"))
	inner = protowire.AppendVarint(protowire.AppendTag(inner, 2, protowire.VarintType), 300)
	encoded := appendBytes(nil, 5, inner)

	allocations := testing.AllocsPerRun(100, func() {
		m, err := ParseMessage(encoded, 5)
		if err != nil || string(m.Field(1).Bytes) != "last" || m.Field(2).Number != 300 || m.Field(4).Bytes != nil {
			t.Fatalf("got %x, %v", m, err)
		}
	})
	if allocations > 0 {
		t.Errorf("%v allocations", allocations)
	}
	if m, err := ParseMessage(appendBytes(nil, 5, inner[:len(inner)-1]), 5); err == nil {
		t.Errorf("a message that is cut off gives %x", m)
	}
}
