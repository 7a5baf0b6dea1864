package s3

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// A hastyClient answers after some bytes of a request, and keeps its body.
type hastyClient struct {
	reads int64
	body  io.Reader
}

func (c *hastyClient) Do(r *http.Request) (*http.Response, error) {
	c.body = r.Body
	_, err := io.CopyN(io.Discard, r.Body, c.reads)
	return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, err
}

// After the answer, only a body that was sent completely ends without an error.
func TestReadAfterTheAnswer(t *testing.T) {
	for reads, want := range map[int64]error{4: io.EOF, 3: http.ErrBodyReadAfterClose} {
		client := &hastyClient{reads: reads}
		w := &watchdog{client: client, stall: time.Hour, answer: time.Hour}
		response, err := w.Do(httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", strings.NewReader("keys")))
		if err != nil {
			t.Fatal(err)
		}
		if n, err := client.body.Read(make([]byte, 1)); n > 0 || !errors.Is(err, want) {
			t.Errorf("after %d of 4 bytes, a read returns %d and %v, want %v", reads, n, err, want)
		}
		response.Body.Close()
	}
}
