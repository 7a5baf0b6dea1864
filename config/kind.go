package config

import (
	"reflect"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/setting"
)

// kind is one kind of store or agent: a field of [Store] or [Agent]. T is the interface of their settings.
type kind[T any] struct {
	key      string       // which the kind has in the file
	typ      reflect.Type // of the settings
	settings T            // a nil pointer in it if the kind is not set
	set      bool
}

// kinds returns all kinds of stores or agents, in the order of the struct's fields.
func kinds[T any](of any) []kind[T] {
	var all []kind[T]
	v := reflect.ValueOf(of)
	for i, f := range reflect.VisibleFields(v.Type()) {
		if key := f.Tag.Get("yaml"); key != "-" {
			field := v.Field(i)
			all = append(all, kind[T]{key, f.Type.Elem(), field.Interface().(T), !field.IsNil()})
		}
	}
	return all
}

// setKind returns the first kind that is set. ok is false if no kind is set.
func setKind[T any](of any) (kind[T], bool) {
	all := kinds[T](of)
	i := slices.IndexFunc(all, func(k kind[T]) bool { return k.set })
	if i < 0 {
		return kind[T]{}, false
	}
	return all[i], true
}

// checkKind checks the settings of each kind that is set, and reports if the file does not have exactly one. what
// names what has a kind, for the message.
func checkKind[T interface{ Check(setting.Section) }](k *checker, key string, of any, what, advice string) {
	var keys []string
	written := 0
	for _, kind := range kinds[T](of) {
		keys = append(keys, kind.key)
		if k.Written(key + "." + kind.key) {
			written++
		}
		if kind.set {
			kind.settings.Check(k.In(key + "." + kind.key))
		}
	}
	if written != 1 && (written > 1 || !k.hasFaultyKeys(key) && !k.Wrong(key)) {
		last := len(keys) - 1
		k.Add(key, what+" is of exactly one kind", "write "+strings.Join(keys[:last], ", ")+" or "+keys[last]+advice)
	}
}
