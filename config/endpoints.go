package config

import (
	"net"
	"strings"

	"go.yaml.in/yaml/v3"
)

// completeEndpoints converts endpoints in the form of etcdctl and Patroni to URLs: HOST:PORT, and several in one text
// with commas. The scheme is https if the same mapping has the key tls.
func (r *reader) completeEndpoints(root *yaml.Node) {
	r.completeIn(child(root, "election"))
	clusters := child(root, "clusters")
	if clusters == nil || clusters.Kind != yaml.MappingNode {
		return
	}
	for i := 1; i < len(clusters.Content); i += 2 {
		r.completeIn(clusters.Content[i])
	}
}

func (r *reader) completeIn(cluster *yaml.Node) {
	endpoints := child(cluster, "endpoints")
	if endpoints == nil {
		return
	}
	if isText(endpoints) {
		one := *endpoints
		*endpoints = *list()
		endpoints.Line, endpoints.Column = one.Line, one.Column
		endpoints.Content = []*yaml.Node{&one}
	}
	var items []*yaml.Node
	for _, item := range endpoints.Content {
		if !isText(item) {
			items = append(items, item)
			continue
		}
		for text := range strings.SplitSeq(item.Value, ",") {
			one := *item
			one.Value = strings.TrimSpace(text)
			items = append(items, &one)
		}
	}
	endpoints.Content = items
	scheme := "http://"
	if child(cluster, "tls") != nil {
		scheme = "https://"
	}
	for _, item := range endpoints.Content {
		text, err := r.expand(item.Value)
		if err != nil || !isText(item) || strings.Contains(text, "://") ||
			strings.ContainsAny(firstCharacter(text), oddQuotes) {
			continue
		}
		if _, _, splitErr := net.SplitHostPort(text); splitErr == nil {
			item.Value = scheme + item.Value
		}
	}
}

func isText(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.Tag == "!!str" && n.Value != "" }

// child returns the value of a key of a mapping, or nil.
func child(n *yaml.Node, key string) *yaml.Node {
	if n != nil && n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	if n == nil || n.Kind != yaml.MappingNode {
		return nil
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value == key {
			return n.Content[i+1]
		}
	}
	return nil
}
