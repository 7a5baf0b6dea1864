package kube

import (
	"fmt"
	"iter"

	"google.golang.org/protobuf/encoding/protowire"
)

// A Message is a protobuf message that [ParseMessage] has checked. Reading it allocates nothing.
type Message []byte

// A Field has a number or bytes.
type Field struct {
	Number uint64
	Bytes  []byte // not nil if the field exists

	id      protowire.Number
	encoded []byte
}

// ParseMessage parses a message, or the inner message at a path of fields. A missing message is empty.
func ParseMessage(encoded []byte, path ...protowire.Number) (Message, error) {
	for rest := encoded; len(rest) > 0; {
		_, _, size := protowire.ConsumeField(rest)
		if size < 0 {
			return nil, fmt.Errorf("a field of protobuf: %w", protowire.ParseError(size))
		}
		rest = rest[size:]
	}
	if len(path) > 0 {
		return ParseMessage(Message(encoded).Field(path[0]).Bytes, path[1:]...)
	}
	return encoded, nil
}

// fields yields the fields in their order.
func (m Message) fields() iter.Seq[Field] {
	return func(yield func(Field) bool) {
		for rest := []byte(m); len(rest) > 0; {
			id, kind, tag := protowire.ConsumeTag(rest)
			f, size := Field{id: id}, 0
			switch kind {
			case protowire.VarintType:
				f.Number, size = protowire.ConsumeVarint(rest[tag:])
			case protowire.BytesType:
				f.Bytes, size = protowire.ConsumeBytes(rest[tag:])
			default:
				size = protowire.ConsumeFieldValue(id, kind, rest[tag:])
			}
			if f.encoded, rest = rest[:tag+size], rest[tag+size:]; !yield(f) {
				return
			}
		}
	}
}

// Field returns the last field with an id, or the zero value.
func (m Message) Field(id protowire.Number) (last Field) {
	for f := range m.fields() {
		if f.id == id {
			last = f
		}
	}
	return last
}

// readMap adds the entries of a map of strings to into.
func (m Message) readMap(id protowire.Number, into map[string]string) error {
	for f := range m.fields() {
		if f.id != id {
			continue
		}
		if err := f.readEntry(into); err != nil {
			return err
		}
	}
	return nil
}

// readEntry adds the entry of a map of strings to into.
func (f Field) readEntry(into map[string]string) error {
	entry, err := ParseMessage(f.Bytes)
	if err == nil {
		into[string(entry.Field(1).Bytes)] = string(entry.Field(2).Bytes)
	}
	return err
}

// replaceField returns a message in which the field at a path has these values.
func replaceField(encoded []byte, values [][]byte, path ...protowire.Number) (replaced []byte, err error) {
	m, err := ParseMessage(encoded)
	if err == nil && len(path) > 1 {
		var inner []byte
		inner, err = replaceField(m.Field(path[0]).Bytes, values, path[1:]...)
		values = [][]byte{inner}
	}
	var after []byte
	for f := range m.fields() {
		if f.id < path[0] {
			replaced = append(replaced, f.encoded...)
		} else if f.id > path[0] {
			after = append(after, f.encoded...)
		}
	}
	for _, value := range values {
		replaced = appendBytes(replaced, path[0], value)
	}
	return append(replaced, after...), err
}

func appendBytes(encoded []byte, id protowire.Number, value []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(encoded, id, protowire.BytesType), value)
}
