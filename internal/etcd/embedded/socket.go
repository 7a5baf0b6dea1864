package embedded

import "context"

// StartOnSocket starts a server on the data directory of a cluster with one member, such as dbfile.StagePast creates.
// The server listens only on a Unix socket, so the permissions of the socket's directory decide who can connect. It
// advertises no URL. Its database is not synced to disk.
func StartOnSocket(ctx context.Context, dataDir, socket string) (*Process, error) {
	o := soloOptions(dataDir)
	o.ListenClient = socketScheme + socket
	return Start(ctx, o)
}

const socketScheme = "unix://"
