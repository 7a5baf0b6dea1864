package kube

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
)

// DefaultPrefix is the default of an API server's --etcd-prefix.
const DefaultPrefix = "/registry/"

// OpenShiftPrefix has the kinds that OpenShift adds, such as routes. Those of Kubernetes are below /kubernetes.io/.
const OpenShiftPrefix = "/openshift.io/"

// KnownPrefixes returns the prefixes of Kubernetes and of OpenShift.
func KnownPrefixes() []string { return []string{DefaultPrefix, "/kubernetes.io/", OpenShiftPrefix} }

// The beginnings of stored values. JSON has none.
const (
	protobufPrefix  = "k8s\x00"
	encryptedPrefix = "k8s:enc:"
	cborPrefix      = "\xd9\xd9\xf7"
)

// The numbers of fields in the generated.proto files of k8s.io/apimachinery and k8s.io/api, which never change.
const (
	envelopeType    = 1
	envelopeObject  = 2
	typeAPIVersion  = 1
	objectMetadata  = 1
	objectStatus    = 3
	metaUID         = 5
	metaCreation    = 8
	metaDeletion    = 9
	metaLabels      = 11
	metaAnnotations = 12
	metaOwners      = 13
	ownerUID        = 4
	statusPodIP     = 6
)

// isPlainObject reports whether a value has one of the forms of an object that is not encrypted.
func isPlainObject(value []byte) bool {
	return bytes.HasPrefix(value, []byte(protobufPrefix)) || bytes.HasPrefix(value, []byte(cborPrefix)) ||
		IsCompressed(value) || bytes.HasPrefix(value, []byte("{")) && json.Valid(value)
}

// HasOwnForm reports whether a value has a form that only an API server writes.
func HasOwnForm(value []byte) bool {
	return bytes.HasPrefix(value, []byte(protobufPrefix)) || bytes.HasPrefix(value, []byte(encryptedPrefix)) ||
		IsCompressed(value)
}

// unwrap returns the envelope of a stored object in protobuf, or else the whole object, such as JSON. It expands a
// compressed object, and returns nothing if that fails.
func unwrap(value []byte) (content []byte, isProtobuf bool) {
	value, _ = Decompress(value) // nil on error
	return bytes.CutPrefix(value, []byte(protobufPrefix))
}

// Metadata is a part of the metadata of an object. Its maps are never nil.
type Metadata struct {
	UID                 string
	Created             time.Time // zero if unknown
	Owners              []string  // their uids
	Labels, Annotations map[string]string
	Terminating         bool // its deletion has begun
}

// ReadMetadata returns the metadata of a stored object in protobuf or JSON.
func ReadMetadata(value []byte) (m Metadata, err error) {
	m = Metadata{Labels: map[string]string{}, Annotations: map[string]string{}}
	if name, encrypted := KeyOf(value); encrypted {
		return m, fmt.Errorf("it is encrypted with %s", name)
	}
	if value, err = Decompress(value); err != nil {
		return m, err
	}
	if envelope, ok := bytes.CutPrefix(value, []byte(protobufPrefix)); ok {
		err := m.readProtobuf(envelope)
		return m, err
	}
	var object struct {
		Metadata *struct {
			Labels, Annotations    map[string]string
			UID, DeletionTimestamp string
			CreationTimestamp      time.Time
			OwnerReferences        []struct{ UID string }
		}
	}
	if json.Unmarshal(value, &object) != nil || object.Metadata == nil {
		return m, errors.New("it is no object in protobuf or JSON")
	}
	maps.Copy(m.Labels, object.Metadata.Labels)
	maps.Copy(m.Annotations, object.Metadata.Annotations)
	for _, owner := range object.Metadata.OwnerReferences {
		m.Owners = append(m.Owners, owner.UID)
	}
	m.UID, m.Created = object.Metadata.UID, object.Metadata.CreationTimestamp
	m.Terminating = object.Metadata.DeletionTimestamp != ""
	return m, nil
}

// readProtobuf sets the metadata from the envelope of an object.
func (m *Metadata) readProtobuf(envelope []byte) error {
	meta, err := ParseMessage(envelope, envelopeObject, objectMetadata)
	for f := range meta.fields() {
		switch f.id {
		case metaUID:
			m.UID = string(f.Bytes)
		case metaCreation:
			if created, _ := ParseMessage(f.Bytes); len(created) > 0 {
				m.Created = time.Unix(int64(created.Field(timeSeconds).Number), 0).UTC()
			}
		case metaDeletion:
			m.Terminating = len(f.Bytes) > 0
		case metaLabels:
			err = cmp.Or(err, f.readEntry(m.Labels))
		case metaAnnotations:
			err = cmp.Or(err, f.readEntry(m.Annotations))
		case metaOwners:
			owner, _ := ParseMessage(f.Bytes)
			m.Owners = append(m.Owners, string(owner.Field(ownerUID).Bytes))
		}
	}
	return err
}

// APIVersion returns the apiVersion of a stored object in protobuf or JSON, or "".
func APIVersion(value []byte) string {
	content, isProtobuf := unwrap(value)
	if isProtobuf {
		kind, _ := ParseMessage(content, envelopeType) // empty on error
		return string(kind.Field(typeAPIVersion).Bytes)
	}
	var object struct{ APIVersion string }
	_ = json.Unmarshal(content, &object) // empty on error
	return object.APIVersion
}

// PodIP returns the address of a stored pod, or "".
func PodIP(value []byte) string {
	content, isProtobuf := unwrap(value)
	if isProtobuf {
		status, _ := ParseMessage(content, envelopeObject, objectStatus) // empty on error
		return string(status.Field(statusPodIP).Bytes)
	}
	var pod struct{ Status struct{ PodIP string } }
	_ = json.Unmarshal(content, &pod) // empty on error
	return pod.Status.PodIP
}

// Annotate returns a stored object with these annotations in the place of its own. Everything else stays, but the
// result is not compressed: an API server reads both forms. The same arguments give the same bytes.
func Annotate(value []byte, annotations map[string]string) ([]byte, error) {
	if _, err := ReadMetadata(value); err != nil {
		return nil, err
	}
	content, isProtobuf := unwrap(value)
	if isProtobuf {
		var entries [][]byte
		for _, name := range slices.Sorted(maps.Keys(annotations)) {
			entries = append(entries, appendBytes(appendBytes(nil, 1, []byte(name)), 2, []byte(annotations[name])))
		}
		envelope, err := replaceField(content, entries, envelopeObject, objectMetadata, metaAnnotations)
		return append([]byte(protobufPrefix), envelope...), err
	}
	var object map[string]any
	d := json.NewDecoder(bytes.NewReader(content))
	d.UseNumber()
	err := d.Decode(&object)
	meta, ok := object["metadata"].(map[string]any)
	if !ok {
		return nil, errors.Join(errors.New("it has no metadata"), err)
	}
	meta["annotations"] = annotations
	return json.Marshal(object)
}
