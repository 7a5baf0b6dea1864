package dbfile

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"os"
	"strconv"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// ErrKeyList means that a [UserFile] is a key list, where the state of a whole cluster is needed.
var ErrKeyList = message.Usage("it is JSON, which can have only some keys of a cluster: restore-keys puts them back")

// The limits of a key list.
const (
	maxListedKeys  = 2_000_000 // each needs about 40 bytes of memory
	maxListedBytes = 8 << 30   // of keys and values; the largest quota that etcd recommends
	maxEntryBytes  = 32 << 20  // of the text of one key, which is in memory; etcd accepts 1.5 MiB by default
)

// decodeText returns text without its byte order mark, in UTF-8. PowerShell redirects output as UTF-16.
func decodeText(r io.Reader) io.Reader {
	return transform.NewReader(r, unicode.BOMOverride(transform.Nop))
}

// beginsAsJSON reports whether r begins with an object or an array. It consumes nothing.
func beginsAsJSON(r *bufio.Reader) bool {
	head, _ := r.Peek(512)                                   // the next read meets the error again
	text, _ := io.ReadAll(decodeText(bytes.NewReader(head))) // the last character can be cut
	text = bytes.TrimSpace(text)
	return len(text) > 0 && (text[0] == '{' || text[0] == '[')
}

// writeKeyList writes a database with the keys of a key list to the empty file dst. The keys keep their revisions. The
// database is compacted, because their history is unknown. requireRoom is asked before dst grows by some bytes.
func writeKeyList(ctx context.Context, dst *os.File, text io.Reader, requireRoom func(int64) error) (
	Extracted, error) {
	a, err := Append(dst)
	if err != nil {
		return Extracted{}, err
	}

	const roomStep = 16 << 20
	var room int
	var row []byte
	list, err := readKeyList(disk.NewContextReader(ctx, text), func(kv *mvccpb.KeyValue) (err error) {
		if row, err = RowOf(row, &mvccpb.Event{Kv: kv}); err != nil {
			return err
		}
		if room -= len(row); room < 0 {
			if err := requireRoom(roomStep); err != nil {
				return err
			}
			room = roomStep
		}
		return a.insert(kv.ModRevision, row)
	})
	if err == nil {
		err = errors.Join(a.AddLeases(nil), a.Compact(list.revision))
	}

	x := Extracted{IsKeyList: true, Note: "it has only the keys that were saved as JSON"}
	if list.omitted > 0 {
		x.Note = fmt.Sprintf("it has only %d of %d keys, as from --limit", list.entries, int64(list.entries)+list.omitted)
	}
	return x, cmp.Or(context.Cause(ctx), errors.Join(err, a.Close()))
}

// A keyListSummary describes a key list that was read.
type keyListSummary struct {
	revision int64 // the newest one that the list names
	entries  int
	omitted  int64 // keys that etcd had beyond the limit of the last command
}

// readKeyList calls add once for each key of a key list. The text can have the output of several commands, one after
// the other.
func readKeyList(text io.Reader, add func(*mvccpb.KeyValue) error) (_ keyListSummary, err error) {
	r := &keyListReader{add: add, seed: maphash.MakeSeed(), seen: map[uint64]uint64{}}
	r.text.R = decodeText(text)
	r.decoder = jsontext.NewDecoder(&r.text)
	for err == nil {
		err = r.readOutput()
	}

	switch {
	case r.addErr != nil:
		err = r.addErr
	case r.text.N == 0:
		err = message.Usage("an entry of the JSON is larger than %s", catalog.Size(maxEntryBytes))
	case errors.Is(err, io.ErrUnexpectedEOF):
		err = message.Usage("the JSON is incomplete: it ends after %s", catalog.Count(r.entries, "key"))
	case errors.As(err, new(base64.CorruptInputError)):
		err = message.Usage(`entry %d of the JSON is not in base64, as "kvs" must be; if all keys and values are plain `+
			`text, rename "kvs" to "keys"`, r.entries+1)
	case err != io.EOF:
		err = message.Usage("%w", err)
	case r.entries == 0:
		err = message.Usage("the JSON has no keys: %s", expectedJSON)
	default:
		err = nil
	}
	return r.keyListSummary, err
}

// errUnwrapped is about entries without their object, whose name alone shows whether they are in base64.
var errUnwrapped = errors.New(`the JSON has entries without the object around them: wrap those of etcdctl with ` +
	`jq -s '{kvs: flatten}', and those of requorum or in plain text with jq -s '{keys: flatten}'`)

const expectedJSON = "expected the output of etcdctl get -w json, or of requorum get -o json"

// A keyListReader has the state of [readKeyList].
type keyListReader struct {
	text    io.LimitedReader // the limit is renewed for each entry
	decoder *jsontext.Decoder

	add    func(*mvccpb.KeyValue) error
	addErr error

	seed  maphash.Seed
	seen  map[uint64]uint64 // the hash of each key with its value, by the hash of the key
	bytes int64
	keyListSummary
}

// next returns the decoder, which may then read one more entry.
func (r *keyListReader) next() *jsontext.Decoder {
	r.text.N = maxEntryBytes
	return r.decoder
}

// enter reads the beginning of an object or an array.
func (r *keyListReader) enter(kind jsontext.Kind) error {
	token, err := r.next().ReadToken()
	if err == nil && token.Kind() != kind {
		return fmt.Errorf("the JSON has no %q before byte %d: %s", string(rune(kind)), r.decoder.InputOffset(),
			expectedJSON)
	}
	return err
}

// readOutput reads the object that one command has printed. After the last object, the error is io.EOF.
func (r *keyListReader) readOutput() error {
	if r.next().PeekKind() == '[' {
		return errUnwrapped
	}
	if err := r.enter('{'); err != nil {
		return err
	}

	var count decimal // of all keys in the range, if hasMore
	hasMore, before := false, r.entries
	for {
		name, err := r.next().ReadToken()
		if err != nil {
			return err
		}
		if name.Kind() == '}' {
			if r.omitted = 0; hasMore { // an earlier output can be an earlier page
				r.omitted = int64(count) - int64(r.entries-before)
			}
			return nil
		}

		var header struct {
			Revision decimal `json:"revision"`
		}
		switch name.String() {
		case "kvs":
			err = readEntries[etcdctlEntry](r)
		case "keys":
			err = readEntries[ownEntry](r)
		case "header":
			err = json.UnmarshalDecode(r.next(), &header)
		case "revision":
			err = json.UnmarshalDecode(r.next(), &header.Revision)
		case "more":
			err = json.UnmarshalDecode(r.next(), &hasMore)
		case "count":
			err = json.UnmarshalDecode(r.next(), &count)
		case "key", "key_base64":
			err = errUnwrapped
		default:
			err = r.next().SkipValue()
		}
		if err != nil {
			return err
		}
		r.revision = max(r.revision, int64(header.Revision))
	}
}

// A listEntry is one key in a key list.
type listEntry interface {
	// keyValue returns the key. Its Value is nil if the entry has none, which can mean that the value is empty.
	keyValue() (*mvccpb.KeyValue, error)
}

// readEntries reads an array of keys.
func readEntries[E listEntry](r *keyListReader) error {
	if err := r.enter('['); err != nil {
		return err
	}
	hasKeys, hasValues := false, false
	for r.next().PeekKind() != ']' {
		var entry E
		if err := json.UnmarshalDecode(r.next(), &entry); err != nil {
			return err
		}
		kv, err := entry.keyValue()
		if err == nil {
			hasKeys, hasValues = true, hasValues || kv.Value != nil
			err = r.accept(kv)
		}
		if err != nil {
			return fmt.Errorf("entry %d of the JSON: %w", r.entries+1, err)
		}
		r.entries++
	}

	if hasKeys && !hasValues { // etcdctl leaves out empty values, too
		return errors.New(`the JSON has keys without any value, as from --keys-only; if their values are empty, ` +
			`add "value":"" to one of them`)
	}
	_, err := r.next().ReadToken()
	return err
}

// accept completes the revisions of a key, which a list that was written by hand lacks, and adds the key if it is new.
func (r *keyListReader) accept(kv *mvccpb.KeyValue) error {
	const firstWrite = 2
	kv.ModRevision = cmp.Or(kv.ModRevision, max(firstWrite, kv.CreateRevision))
	kv.CreateRevision, kv.Version = cmp.Or(kv.CreateRevision, kv.ModRevision), cmp.Or(kv.Version, 1)
	r.bytes += int64(len(kv.Key) + len(kv.Value))

	name := maphash.Bytes(r.seed, kv.Key)
	content := maphash.Comparable(r.seed, [2]string{string(kv.Key), string(kv.Value)})
	earlier, isRepeated := r.seen[name]
	switch {
	case len(kv.Key) == 0:
		return errors.New("it has no key: " + expectedJSON)
	case kv.CreateRevision < 1 || kv.CreateRevision > kv.ModRevision || kv.Version < 1:
		return fmt.Errorf("%q has revisions or a version that etcd never writes", kv.Key)
	case r.entries == maxListedKeys || r.bytes > maxListedBytes:
		return fmt.Errorf("the limit is %d keys and %s: split the file", maxListedKeys, catalog.Size(maxListedBytes))
	case isRepeated && earlier != content:
		return fmt.Errorf("%q has another value in an earlier entry: remove one of them", kv.Key)
	case isRepeated:
		return nil
	}

	r.seen[name], r.revision = content, max(r.revision, kv.ModRevision)
	r.addErr = r.add(kv)
	return r.addErr
}

// A decimal is a number that can be in quotes, as etcd's HTTP gateway writes it.
type decimal int64

func (d *decimal) UnmarshalJSON(text []byte) error {
	n, err := strconv.ParseInt(strings.Trim(string(text), `"`), 10, 64)
	*d = decimal(n)
	return err
}

// listedRevisions are the same in both kinds of entries.
type listedRevisions struct {
	Create  decimal `json:"create_revision"`
	Mod     decimal `json:"mod_revision"`
	Version decimal `json:"version"`
}

func (r listedRevisions) with(key, value []byte, lease int64) *mvccpb.KeyValue {
	return &mvccpb.KeyValue{Key: key, Value: value, Lease: lease,
		CreateRevision: int64(r.Create), ModRevision: int64(r.Mod), Version: int64(r.Version)}
}

// An etcdctlEntry has its key and its value in base64.
type etcdctlEntry struct {
	listedRevisions
	Key   []byte  `json:"key"`
	Value []byte  `json:"value"`
	Lease decimal `json:"lease"`
}

func (e etcdctlEntry) keyValue() (*mvccpb.KeyValue, error) {
	return e.with(e.Key, e.Value, int64(e.Lease)), nil
}

// An ownEntry is a key of "requorum get -o json", which uses base64 only for what is not UTF-8.
type ownEntry struct {
	listedRevisions
	Key         string  `json:"key"`
	KeyBase64   []byte  `json:"key_base64"`
	Value       *string `json:"value"`
	ValueBase64 []byte  `json:"value_base64"`
	Size        *int    `json:"size"`
	Lease       string  `json:"lease"` // hexadecimal
	Uncertain   bool    `json:"uncertain"`
}

func (e ownEntry) keyValue() (*mvccpb.KeyValue, error) {
	key, value := e.KeyBase64, e.ValueBase64
	if key == nil {
		key = []byte(e.Key)
	}
	if e.Value != nil {
		value = []byte(*e.Value)
	}

	lease, err := strconv.ParseInt(cmp.Or(e.Lease, "0"), 16, 64)
	switch {
	case err != nil:
		return nil, fmt.Errorf("the lease of %q: %w", key, err)
	case value == nil:
		return nil, fmt.Errorf("%q has no value: %s, without --keys-only", key, expectedJSON)
	case e.Size != nil && *e.Size != len(value): // a shell may have converted the text
		return nil, fmt.Errorf(`the value of %q has %d bytes, and had %d; if you have edited it, remove its "size"`,
			key, len(value), *e.Size)
	case e.Uncertain:
		return nil, fmt.Errorf(`the value of %q may be outdated; to accept it, remove its "uncertain"`, key)
	}
	return e.with(key, value, lease), nil
}
