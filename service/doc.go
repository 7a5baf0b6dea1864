// Package service is the service, requorum serve. It runs the scheduled jobs of each cluster, watches the clusters,
// raises alerts, and serves the status page, the HTTP API and the Prometheus metrics. DESIGN.md has its rules.
// Its API can change.
package service
