package kube

import (
	"maps"
	"testing"
)

// An annotated object keeps everything else, in both forms.
func FuzzAnnotate(f *testing.F) {
	entry := appendBytes(appendBytes(nil, 1, []byte("old")), 2, []byte("x"))
	meta := appendBytes(appendBytes(nil, metaDeletion, []byte{8, 1}), metaLabels, entry)
	meta = appendBytes(meta, metaAnnotations, entry)
	pod := appendBytes(appendBytes(nil, objectMetadata, meta), objectStatus, appendBytes(nil, statusPodIP, []byte("ip")))
	for _, value := range [][]byte{appendBytes([]byte(protobufPrefix), envelopeObject, pod), []byte(`{"metadata":{` +
		`"deletionTimestamp":"t","labels":{"old":"x"},"annotations":{"old":"x"}},"status":{"podIP":"ip"}}`)} {
		if m, err := ReadMetadata(value); err != nil || !m.Terminating || m.Labels["old"]+m.Annotations["old"] != "xx" ||
			PodIP(value) != "ip" {
			f.Errorf("%q has %+v, %v", value, m, err)
		}
		f.Add(value)
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		want := map[string]string{"a": "1", "b": ""}
		before, readErr := ReadMetadata(value)
		changed, err := Annotate(value, want)
		if readErr != nil && err != nil {
			return
		}
		after, _ := ReadMetadata(changed)
		if err != nil || !maps.Equal(after.Annotations, want) || !maps.Equal(after.Labels, before.Labels) ||
			after.Terminating != before.Terminating || PodIP(changed) != PodIP(value) {
			t.Errorf("%q became %q, %v", value, changed, err)
		}
	})
}
