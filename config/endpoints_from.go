package config

import (
	"errors"
	"fmt"
	"strings"

	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/restore/machine"
)

// readEndpointsFrom gives each connection with endpoints_from its endpoint, unless endpoints is written.
func (c *Config) readEndpointsFrom(r *reader) {
	connections := map[string]*Connection{}
	for name, cl := range c.Clusters {
		connections["clusters."+name] = &cl.Connection
	}
	if c.Election != nil {
		connections["election"] = &c.Election.Connection
	}

	for key, conn := range connections {
		_, isOverridden := c.at[key+".endpoints"]
		key += ".endpoints_from"
		if conn.EndpointsFrom == "" || isOverridden || r.strictness == alone || c.absent.Within(key) {
			continue
		}
		url, err := readClientURL(string(conn.EndpointsFrom))
		if err != nil {
			p := c.At(key)
			p.What, p.Advice = err.Error(), "name the manifest of etcd's static pod, or list the client URLs in endpoints"
			r.problems = append(r.problems, p)
			continue
		}
		conn.Endpoints = []URL{url}
	}
}

// readClientURL returns the first client URL that the etcd in the manifest of a static pod advertises.
func readClientURL(manifest string) (URL, error) {
	pod, err := machine.ReadStaticPod(manifest)
	if err != nil {
		return "", err
	}
	container := pod.Etcd()
	if container == nil {
		return "", errors.New(manifest + " runs no etcd")
	}

	args, env, _ := container.EtcdCommand()
	flags, _ := etcd.ParseFlags(args, env)
	url, _, _ := strings.Cut(flags["advertise-client-urls"], ",")
	if !strings.HasPrefix(url, "https://") && !strings.HasPrefix(url, "http://") {
		return "", fmt.Errorf("%s has no http or https URL in --advertise-client-urls", manifest)
	}
	return URL(url), nil
}
