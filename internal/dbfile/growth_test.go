package dbfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// createFile returns an empty file that is closed after the test.
func createFile(t testing.TB) *os.File {
	t.Helper()
	f, err := os.Create(tempFile(t, "db"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	return f
}

// grow writes data from the start of a growing file.
func grow(g *Growth, data []byte) error {
	w := io.NewOffsetWriter(g.file, 0)
	for part := range slices.Chunk(data, 10_000) {
		n, err := w.Write(part)
		if g.Advance(int64(n)); err != nil {
			return err
		}
	}
	return g.Sync()
}

// TestFill writes the file while the child process runs. An error must come back as it is, and end the process.
func TestFill(t *testing.T) {
	data, f := sample(t, 900, false), createFile(t)
	broken := errors.New("broken")
	_, err := CheckInChild(t.Context(), f, CheckOptions{Fill: func(g *Growth) error {
		return errors.Join(grow(g, data[:len(data)/2]), broken)
	}})
	if !errors.Is(err, broken) {
		t.Errorf("got %v, want the error of Fill", err)
	}
	got, err := CheckInChild(t.Context(), f, CheckOptions{Unhashed: true, Fill: func(g *Growth) error {
		return grow(g, data)
	}})
	if want, _ := checkOutlined(data, nil, 0); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
	f = createFile(t)
	got, err = CheckInChild(t.Context(), f, CheckOptions{Fill: func(*Growth) error {
		_, err := f.Write(data)
		return err
	}})
	if err != nil || got.Size != int64(len(data)) {
		t.Errorf("without reports to the Growth, %d bytes of %d were checked: %v", got.Size, len(data), err)
	}
}

// TestFillDoesNotWaitForTheChild reports more states than a pipe has space for, to a child that reads nothing.
func TestFillDoesNotWaitForTheChild(t *testing.T) {
	_, err := checkAs(t.Context(), roleHang, createFile(t), CheckOptions{Stall: 100 * time.Millisecond,
		Fill: func(g *Growth) error {
			for range 200_000 {
				g.Advance(1)
			}
			return nil
		}})
	if !errors.Is(err, errStalled) {
		t.Errorf("got %v, want a child without progress", err)
	}
}

// followed returns the outline that followGrowth builds while write runs. write must run in a synctest bubble.
func followed(t *testing.T, f *os.File, write func(*Growth) error) (o *outline) {
	t.Helper()
	g := &Growth{file: f, unsent: newLatestState()}
	r, w := io.Pipe()
	var followErr error
	go g.send(json.NewEncoder(w), nil)
	go func() { o, followErr = followGrowth(f, json.NewDecoder(r)) }()
	err := g.fill(write)
	synctest.Wait()
	if err := errors.Join(err, followErr, r.Close()); err != nil {
		t.Fatal(err)
	}
	return o
}

// TestOutlineForgetsAnEarlierAttempt: if the copy in one store is damaged, that of the next store overwrites the file.
func TestOutlineForgetsAnEarlierAttempt(t *testing.T) {
	data, f := synthetic(t, 1e6, 1000), createFile(t)
	other := bytes.ReplaceAll(data, []byte("/pods/"), []byte("/jobs/"))
	synctest.Test(t, func(t *testing.T) {
		o := followed(t, f, func(g *Growth) error {
			err := grow(g, other)
			synctest.Wait()
			g.Advance(-int64(len(other)))
			err = errors.Join(err, grow(g, data))
			synctest.Wait()
			return err
		})
		want, _ := checkOutlined(data, nil, 0)
		if got, err := checkOutlined(withoutKeyPages(t, data), o, 0); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, %v; want %+v", got, err, want)
		}
	})
}

func TestIncompleteFileIsNotChecked(t *testing.T) {
	request := bytes.NewBufferString(`{"Growing": true} {"Written": 0}`)
	var reply bytes.Buffer
	if err := serve(createFile(t), request, &reply); err == nil || reply.Len() > 0 {
		t.Errorf("the child replied %q, %v", &reply, err)
	}
}
