package cloud

import (
	"cmp"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
)

// serveAzure answers a request, and returns its kind. It takes no blocks.
func (s *Server) serveAzure(c call) string {
	_, o := s.find(c.key)
	switch operation := c.URL.Query().Get("comp"); {
	case operation == "list":
		s.listBlobs(c)
		return "list"
	case operation == "batch":
		s.deleteBlobs(c)
		return "delete many"
	case operation != "":
		c.fail(http.StatusBadRequest, "UnsupportedQueryParameter")
	case c.Method == http.MethodPut && s.add(&object{key: c.key, data: c.body, modified: c.now}):
		c.answer.WriteHeader(http.StatusCreated)
	case c.Method == http.MethodPut:
		c.fail(http.StatusConflict, "BlobAlreadyExists")
	case o == nil:
		c.fail(http.StatusNotFound, "BlobNotFound")
	case c.Method == http.MethodDelete && s.remove(c.key, c.now):
		c.answer.WriteHeader(http.StatusAccepted)
	case c.Method == http.MethodDelete:
		c.fail(http.StatusConflict, "BlobImmutableDueToPolicy")
	default:
		c.send(o)
	}
	return strings.ToLower(c.Method)
}

func (s *Server) listBlobs(c call) {
	query := c.URL.Query()
	after := query.Get("marker")
	if s.RefusesStart && query.Has("startFrom") {
		c.fail(http.StatusBadRequest, "UnsupportedQueryParameter")
		return
	} else if !s.IgnoresStart {
		after = max(after, query.Get("startFrom")) // requorum starts at no whole name
	}
	size, _ := strconv.Atoi(query.Get("maxresults"))
	page, next := s.page(query.Get("prefix"), after, cmp.Or(size, 5000))
	c.printf("<EnumerationResults><Blobs>")
	for _, o := range page {
		c.printf("<Blob><Name>%s</Name><Properties><Content-Length>%d</Content-Length><Last-Modified>%s</Last-Modified>"+
			"</Properties></Blob>", o.key, len(o.data), o.modified.Format(http.TimeFormat))
	}
	c.printf("</Blobs><NextMarker>%s</NextMarker></EnumerationResults>", next)
}

var deletion = regexp.MustCompile(`DELETE \S*/` + Bucket + `/([^ ?]+)`)

func (s *Server) deleteBlobs(c call) {
	c.answer.Header().Set("Content-Type", "multipart/mixed; boundary=batchresponse_1")
	c.answer.WriteHeader(http.StatusAccepted)
	for i, request := range deletion.FindAllStringSubmatch(string(c.body), -1) {
		status := "202 Accepted"
		if key, err := url.PathUnescape(request[1]); err != nil || !s.remove(key, c.now) {
			status = "409 Conflict"
		}
		c.printf("--batchresponse_1\r\nContent-Type: application/http\r\nContent-ID: %d\r\n\r\n"+
			"HTTP/1.1 %s\r\nContent-Length: 0\r\n\r\n\r\n", i, status)
	}
	c.printf("--batchresponse_1--\r\n")
}
