package repository

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
)

// Holds, marks and confirmations are statements: objects that are in force until they are ended. Where one cannot be
// deleted, KEY.ended-1 ends it, KEY.renewed-2 puts it in force again, and so on. The highest number counts.

var turnKey = regexp.MustCompile(`^(.+)\.(ended|renewed)-([1-9][0-9]{0,8})$`)

// A statement is an object with its turns.
type statement struct {
	storage.Object
	keys  []string // that exist; that of the last turn is last
	turn  int      // the highest number, or 0
	ended bool
}

// listStatements returns the objects below prefix whose keys are greater than after, each with its turns.
func listStatements(ctx context.Context, s storage.Store, prefix, after string) (all []statement, err error) {
	places := map[string]int{}
	for o, err := range s.List(ctx, prefix, after) {
		if err != nil {
			return nil, err
		}
		key, turn, ended := o.Key, 0, false
		if m := turnKey.FindStringSubmatch(key); m != nil {
			o.Key, ended = m[1], m[2] == "ended"
			turn, _ = strconv.Atoi(m[3]) // at most nine digits
		}
		if _, known := places[o.Key]; !known {
			places[o.Key], all = len(all), append(all, statement{Object: o})
		}
		if st := &all[places[o.Key]]; turn >= st.turn { // with equal numbers, renewed is listed last
			st.keys, st.turn, st.ended = append(st.keys, key), turn, ended
		} else {
			st.keys = slices.Insert(st.keys, 0, key)
		}
	}
	return all, nil
}

// listInForce is a listing without turns, and without the objects that are ended.
func listInForce(ctx context.Context, s storage.Store, prefix, after string) iter.Seq2[storage.Object, error] {
	return func(yield func(storage.Object, error) bool) {
		all, err := listStatements(ctx, s, prefix, after)
		if err != nil {
			yield(storage.Object{}, err)
		}
		for _, st := range all {
			if !st.ended && !yield(st.Object, nil) {
				return
			}
		}
	}
}

// findStatement returns the statement at key. It has no keys if there is none. One that is hidden is an error.
func findStatement(ctx context.Context, s storage.Store, key string) (statement, error) {
	all, err := listStatements(ctx, s, key, "")
	if err != nil {
		return statement{}, err
	}
	if i := slices.IndexFunc(all, func(st statement) bool { return st.Key == key }); i >= 0 {
		return all[i], nil
	}
	if i := slices.IndexFunc(all, func(st statement) bool { return strings.HasPrefix(st.Key, key+"/") }); i >= 0 {
		return statement{}, fmt.Errorf("%s can hide %s: remove it", all[i].Key, key)
	}
	if err = refuseHiddenObject(ctx, s, key); errors.Is(err, storage.ErrDenied) {
		err = refuseHiddenDirectory(ctx, s, path.Dir(key)+"/")
	}
	return statement{}, err
}

func (st statement) isInForce() bool { return len(st.keys) > 0 && !st.ended }

// putInForce is putOnce for a statement, which may have been ended before.
func putInForce(ctx context.Context, s storage.Store, key string, b []byte) error {
	if err := putOnce(ctx, s, key, b); err != nil {
		return err
	}
	st, err := findStatement(ctx, s, key)
	if err == nil && len(st.keys) == 0 {
		return unlisted(key)
	}
	if !st.ended {
		return err
	}
	return st.putTurn(ctx, s, "renewed", b)
}

// putTurn writes the next turn of a statement. It fails if a listing would not count that.
func (st statement) putTurn(ctx context.Context, s storage.Store, verb string, b []byte) error {
	key := fmt.Sprintf("%s.%s-%d", st.Key, verb, st.turn+1)
	if !turnKey.MatchString(key) {
		return fmt.Errorf("%s has the highest possible number, so nothing can follow it: remove it", st.keys[len(st.keys)-1])
	}
	return putOnce(ctx, s, key, b)
}

// end ends the statement at key, if there is one.
func end(ctx context.Context, s storage.Store, key string) error {
	st, err := findStatement(ctx, s, key)
	if err != nil {
		return err
	}
	switch err = st.remove(ctx, s); {
	case !errors.Is(err, storage.ErrLocked) && !errors.Is(err, storage.ErrDenied) && !errors.Is(err, storage.ErrRefused):
		return err
	case st.ended:
		return nil
	}
	return st.putTurn(ctx, s, "ended", []byte("ends "+key+"\n"))
}

// remove deletes the objects of a statement until one fails. Its last turn goes last, so no earlier one counts again.
func (st statement) remove(ctx context.Context, s storage.Store) error {
	for _, key := range st.keys {
		if err := s.Delete(ctx, key); err != nil {
			return err
		}
	}
	return nil
}

// removeEnded deletes the statements that are ended, as far as the stores allow it by now.
func (r *Repository) removeEnded(ctx context.Context) {
	_ = r.each(r.stores, func(_ int, s Named) error { // what is left has no effect
		for _, prefix := range []string{catalog.HoldsPrefix, catalog.MarksPrefix, catalog.LinesPrefix} {
			all, _ := listStatements(ctx, s.Store, prefix, "")
			slices.SortFunc(all, func(a, b statement) int { return a.Modified.Compare(b.Modified) })
			for _, st := range all {
				if st.ended && errors.Is(st.remove(ctx, s.Store), storage.ErrLocked) {
					break // the later ones are locked for longer
				}
			}
		}
		return nil
	})
}
