// Package kube reads the values that a Kubernetes API server stores in etcd, as far as that needs no schema: their
// encryption and their metadata. It does not import Kubernetes' modules, so that every package can use it.
package kube

import (
	"bytes"
	"encoding/json"
)

// The beginnings of stored values. JSON has none.
const (
	protobufPrefix  = "k8s\x00"
	encryptedPrefix = "k8s:enc:"
	cborPrefix      = "\xd9\xd9\xf7"
)

// isPlainObject reports whether a value has one of the forms of an object that is not encrypted.
func isPlainObject(value []byte) bool {
	return bytes.HasPrefix(value, []byte(protobufPrefix)) || bytes.HasPrefix(value, []byte(cborPrefix)) ||
		bytes.HasPrefix(value, []byte("{")) && json.Valid(value)
}
