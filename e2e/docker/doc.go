// Package docker tests requorum on a real Docker engine with Compose. The tests run inside lab.sh, where the engine is
// private. `make lab-docker` runs them; it needs root, Debian and micromamba.
package docker
