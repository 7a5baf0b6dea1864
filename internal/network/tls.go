package network

import (
	"errors"
	"net"
)

// IsTLSAlert reports whether an error is a TLS alert of the other side, which therefore speaks TLS. crypto/tls exports
// no type for it: its AlertError is only for QUIC.
func IsTLSAlert(err error) bool {
	op, isOp := errors.AsType[*net.OpError](err)
	return isOp && op.Op == "remote error"
}
