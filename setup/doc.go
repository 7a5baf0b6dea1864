// Package setup writes and maintains an installation. It finds out what a configuration must contain (init, config
// recover, config update), tries a configuration out (config check), rotates keys, and sets up the service, its timer
// and its directories.
package setup
