// Package check observes the members, backups and agents of a cluster, and reports their problems. It owns every
// problem and threshold that requorum check, the API and the alerts of serve show.
package check
